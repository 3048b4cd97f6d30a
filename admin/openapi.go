package admin

import (
	_ "embed"
	"slices"
	"sync"
)

//go:embed openapi.yaml
var openapiYAML []byte

// Permissions returns the sorted names of all permissions that a token can have.
func Permissions() ([]string, error) {
	all, err := permissions()
	return slices.Clone(all), err
}

var permissions = sync.OnceValues(func() ([]string, error) {
	s, err := loadSpec(openapiYAML)
	if err != nil {
		return nil, err
	}
	var all []string
	for _, o := range s.operations {
		if o.permission != anyToken {
			all = append(all, o.permission)
		}
	}
	slices.Sort(all)
	return slices.Compact(all), nil
})
