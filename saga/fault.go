package saga

// faultPoint is called before and after steps that a crash may separate; only tests set it.
var faultPoint func(name string)

func fault(name string) {
	if faultPoint != nil {
		faultPoint(name)
	}
}
