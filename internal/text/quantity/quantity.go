package quantity

import (
	"fmt"
	"strconv"
)

type integer interface{ int | int64 | uint64 }

// Of is for a noun whose plural adds an s: "1 event", "1234 events".
func Of[N integer](n N, noun string) string { return Phrase(n, noun, noun+"s") }

// Phrase is for any other words: "1 event is", "1234 events are".
func Phrase[N integer](n N, one, many string) string { return agree(fmt.Sprint(n), one, many) }

// Grouped is [Of] with thousands separators: "1,234 events".
func Grouped(n int, noun string) string { return GroupedPhrase(n, noun, noun+"s") }

// GroupedPhrase is [Phrase] with thousands separators.
func GroupedPhrase(n int, one, many string) string { return agree(Number(n), one, many) }

func agree(number, one, many string) string {
	if number == "1" {
		return "1 " + one
	}
	return number + " " + many
}

// Number formats n with thousands separators, such as 1,234.
func Number(n int) string {
	digits := strconv.Itoa(n)
	for i := len(digits) - 3; i > 0 && digits[i-1] != '-'; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}
