package admin

import (
	_ "embed"
	"slices"
	"sync"

	"jetmesh/admin/internal/spec"
)

//go:embed openapi.yaml
var openapiYAML []byte

// loadSpec compiles the document once. All servers of a process share the result, and only read it.
var loadSpec = sync.OnceValues(func() (*spec.Spec, error) { return spec.Load(openapiYAML) })

// Permissions returns the sorted names of all permissions that a token can have.
func Permissions() ([]string, error) {
	all, err := permissions()
	return slices.Clone(all), err
}

var permissions = sync.OnceValues(func() ([]string, error) {
	s, err := loadSpec()
	if err != nil {
		return nil, err
	}
	var all []string
	for _, o := range s.Operations {
		if o.Permission != spec.AnyToken {
			all = append(all, o.Permission)
		}
	}
	slices.Sort(all)
	return slices.Compact(all), nil
})
