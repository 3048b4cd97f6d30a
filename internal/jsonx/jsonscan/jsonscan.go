package jsonscan

import "strings"

// A Scanner reads from left to right. After the first mismatch it returns zero values.
type Scanner struct {
	rest   string
	failed bool
}

// Of returns a Scanner for a copy of data. The strings that the Scanner returns share that copy.
func Of(data []byte) *Scanner { return &Scanner{rest: string(data)} }

// Done reports whether the whole input was read without a mismatch.
func (s *Scanner) Done() bool { return !s.failed && s.rest == "" }

func (s *Scanner) fail() { s.rest, s.failed = "", true }

// After skips text. The scan fails if the input does not continue with text.
func (s *Scanner) After(text string) *Scanner {
	var found bool
	if s.rest, found = strings.CutPrefix(s.rest, text); !found {
		s.fail()
	}
	return s
}

// Text reads a string of printable ASCII.
func (s *Scanner) Text() string {
	rest := s.After(`"`).rest
	for i := 0; i < len(rest) && rest[i] >= ' ' && rest[i] <= '~' && rest[i] != '\\'; i++ {
		if rest[i] == '"' {
			s.rest = rest[i+1:]
			return rest[:i]
		}
	}
	s.fail()
	return ""
}

// Uint reads an unsigned number of up to 18 digits. The scan fails if the number overflows the given bit size.
func (s *Scanner) Uint(bits int) (n uint64) {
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

// List reads a non-empty array, calling element for each value. n is a capacity hint.
func List[T any](s *Scanner, n int, element func() T) []T {
	list := make([]T, 0, n)
	for s.After("["); !s.failed; s.rest = s.rest[1:] {
		if list = append(list, element()); !strings.HasPrefix(s.rest, ",") {
			break
		}
	}
	s.After("]")
	return list
}
