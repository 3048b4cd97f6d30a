package saga

// faultPoint lets tests crash the process at named points of the protocol. It is nil in production.
var faultPoint func(name string)

func fault(name string) {
	if faultPoint != nil {
		faultPoint(name)
	}
}
