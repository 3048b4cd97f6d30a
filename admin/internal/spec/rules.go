package spec

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"
	"golang.org/x/text/language"
	"golang.org/x/text/message"
	"golang.org/x/text/number"
)

var english = message.NewPrinter(language.English)

var typeWords = map[string]string{"string": "a string", "integer": "a whole number", "number": "a number", "boolean": "true or false", "array": "a list", "object": "an object", "null": "null"}

// ruleOf words the rule that a value has broken, to follow the field's name.
func ruleOf(broken jsonschema.ErrorKind) string {
	switch k := broken.(type) {
	case *kind.Type:
		return oneOf(k.Want, func(name string) string { return typeWords[name] })
	case *kind.Enum:
		return oneOf(k.Want, func(value any) string { return fmt.Sprint(value) })
	case *kind.Pattern:
		return patternRule(k.Want)
	case *kind.MinLength:
		return atLeast(k.Want, "characters")
	case *kind.MinItems:
		return atLeast(k.Want, "items")
	case *kind.MaxLength:
		return english.Sprintf("must have at most %d characters", k.Want)
	case *kind.MaxItems:
		return english.Sprintf("must have at most %d items", k.Want)
	case *kind.MaxProperties:
		return english.Sprintf("must have at most %d entries", k.Want)
	case *kind.MinProperties:
		return "must name something"
	case *kind.Minimum:
		limit, _ := k.Want.Float64()
		return english.Sprintf("must be at least %v", number.Decimal(limit))
	case *kind.Maximum:
		limit, _ := k.Want.Float64()
		return english.Sprintf("must be at most %v", number.Decimal(limit))
	case *kind.Format:
		return k.Err.Error()
	}
	return broken.LocalizedString(english)
}

func atLeast(n int, units string) string {
	if n == 1 {
		return "must not be empty"
	}
	return english.Sprintf("must have at least %d %s", n, units)
}

func oneOf[T any](choices []T, word func(T) string) string {
	words := make([]string, len(choices))
	for i, choice := range choices {
		words[i] = word(choice)
	}
	last := len(words) - 1
	if last == 0 {
		return "must be " + words[0]
	}
	return "must be " + strings.Join(words[:last], ", ") + " or " + words[last]
}

var patternRules = map[string]string{
	`^[A-Za-z0-9_-]+$`:           "may have only letters, digits, - and _",
	`^[A-Za-z0-9._@:/-]+$`:       "may have only letters, digits and the characters . _ @ : / -",
	`^[0-9a-f]{16}$`:             "must be 16 hexadecimal digits in lower case",
	`^(none|[0-9A-Z./]{1,100})$`: "must be the key of a failure group's variant",
	`^(19[7-9][0-9]|2[0-9]{3})-`: "must be in the years 1970 to 2999",
}

var alternatives = regexp.MustCompile(`^\^\(([a-z|]+)\)\$$`)

func patternRule(pattern string) string {
	if m := alternatives.FindStringSubmatch(pattern); m != nil {
		return oneOf(strings.Split(m[1], "|"), func(word string) string { return word })
	}
	return cmp.Or(patternRules[pattern], "must match "+pattern)
}
