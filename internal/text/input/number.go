package input

import (
	"errors"
	"math"
	"regexp"
	"strconv"
)

var (
	errInteger = errors.New("must be a whole number")
	errNumber  = errors.New("must be a number")
)

var (
	leadingZeros = regexp.MustCompile(`^([-+]?)0[0_]*([0-9])`)
	// dottedThousands matches 1.000, which is a thousand in much of the world.
	dottedThousands = regexp.MustCompile(`^[-+]?\d{1,3}\.\d{3}$`)
)

// Decimal drops a number's leading zeros, which make Go and YAML read it as octal. Prefixes such as 0x stay.
func Decimal(text string) string { return leadingZeros.ReplaceAllString(stripQuotes(text), "$1$2") }

// Number parses a finite number. Leading zeros mean nothing.
func Number(text string) (float64, error) {
	text = Decimal(text)
	if n, err := strconv.ParseInt(text, 0, 64); err == nil {
		return float64(n), nil
	}
	f, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsNaN(f) || math.IsInf(f, 0) {
		return 0, errNumber
	}
	return f, nil
}

// integer is [Number] for a whole number, which a program may have written as 8.0 or 1e3.
func integer(text string) (int, error) {
	f, err := Number(text)
	if err != nil || f != math.Trunc(f) || math.Abs(f) >= min(1<<53, math.MaxInt) || dottedThousands.MatchString(text) {
		return 0, errInteger
	}
	return int(f), nil
}
