package workload

// Tap is the name of the drill's ordered tap.
const Tap = "drill-tap"

// TapSources are the consumers to which the tap listens.
var TapSources = []string{Late, Ordered}
