package command

// faultPoint is called between steps where a crash matters. Only tests set it, to kill the process there.
var faultPoint func(name string)

func reachFaultPoint(name string) {
	if faultPoint != nil {
		faultPoint(name)
	}
}
