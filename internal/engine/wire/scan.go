package wire

import "strings"

// A scanner is a fast path for reading JSON whose exact layout the caller knows: no white space, escapes, signs or
// fractions. On any other input the scan fails, and the caller falls back to encoding/json. After the first mismatch
// a scanner returns zero values.
type scanner struct {
	rest   string
	failed bool
}

// newScanner returns a scanner for a copy of data. The strings that the scanner returns share that copy.
func newScanner(data []byte) *scanner { return &scanner{rest: string(data)} }

// done reports whether the whole input was read without a mismatch.
func (s *scanner) done() bool { return !s.failed && s.rest == "" }

func (s *scanner) fail() {
	s.rest = ""
	s.failed = true
}

// after skips text. The scan fails if the input does not continue with text.
func (s *scanner) after(text string) *scanner {
	var found bool
	s.rest, found = strings.CutPrefix(s.rest, text)
	if !found {
		s.fail()
	}
	return s
}

// text reads a string of printable ASCII.
func (s *scanner) text() string {
	rest := s.after(`"`).rest
	for i := 0; i < len(rest) && rest[i] >= ' ' && rest[i] <= '~' && rest[i] != '\\'; i++ {
		if rest[i] == '"' {
			s.rest = rest[i+1:]
			return rest[:i]
		}
	}
	s.fail()
	return ""
}

// number reads an unsigned number of up to 18 digits. The scan fails if the number overflows the given bit size.
func (s *scanner) number(bits int) (n uint64) {
	digits := 0
	for ; digits < len(s.rest) && s.rest[digits]-'0' <= 9; digits++ {
		n = 10*n + uint64(s.rest[digits]-'0')
	}
	if digits == 0 || digits > 18 || digits > 1 && s.rest[0] == '0' || n>>bits != 0 {
		s.fail()
		return 0
	}
	s.rest = s.rest[digits:]
	return n
}

// scanList reads a non-empty array, calling element for each value. n is a capacity hint.
func scanList[T any](s *scanner, n int, element func() T) []T {
	list := make([]T, 0, n)
	for s.after("["); !s.failed; s.rest = s.rest[1:] {
		list = append(list, element())
		if !strings.HasPrefix(s.rest, ",") {
			break
		}
	}
	s.after("]")
	return list
}
