package saga

import (
	"fmt"
	"regexp"
	"strings"
)

var serviceName = regexp.MustCompile(`^[A-Za-z0-9_.-]{0,64}$`)

func checkService(name string) error {
	if !serviceName.MatchString(name) {
		return fmt.Errorf("the name in Service must be at most 64 of A-Z a-z 0-9 _ . -, not %.80q", name)
	}
	return nil
}

// serviceActions translates between a service's actions and the codes of stored steps.
type serviceActions struct {
	registry   *Registry
	prefix     string // "service/"; empty for a service without a name
	unprefixed bool   // also accept codes without the prefix, stored before the service had a name
}

func actionsOf(registry *Registry, service string, unprefixed bool) serviceActions {
	if service == "" {
		return serviceActions{registry: registry}
	}
	return serviceActions{registry: registry, prefix: service + "/", unprefixed: unprefixed}
}

// storedCodes returns the action codes as new steps store them, with the service prefix.
func (s serviceActions) storedCodes() []string {
	codes := s.registry.Codes()
	for i := range codes {
		codes[i] = s.prefix + codes[i]
	}
	return codes
}

// acceptedCodes returns the stored codes that this service can compensate.
func (s serviceActions) acceptedCodes() []string {
	if s.unprefixed {
		return append(s.storedCodes(), s.registry.Codes()...)
	}
	return s.storedCodes()
}

// find returns the action of a stored code, or nil.
func (s serviceActions) find(stored string) *action {
	if code, ours := strings.CutPrefix(stored, s.prefix); ours {
		if act := s.registry.findByCode(code); act != nil {
			return act
		}
	}
	if s.unprefixed {
		return s.registry.findByCode(stored)
	}
	return nil
}
