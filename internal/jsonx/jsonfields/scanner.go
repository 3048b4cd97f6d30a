package jsonfields

import "bytes"

// A scanner walks through valid JSON without allocating. The tokens of json.Decoder would cost several times as much as
// decoding the payload.
type scanner struct{ rest []byte }

// peek returns the first byte of the next token.
func (s *scanner) peek() byte {
	for s.rest[0] <= ' ' {
		s.rest = s.rest[1:]
	}
	return s.rest[0]
}

// more consumes the bracket or comma that comes next, and reports whether an item of the object or array follows. If none
// does, it also consumes the closing bracket.
func (s *scanner) more() bool {
	if !closes(s.peek()) {
		s.rest = s.rest[1:]
	}
	if closes(s.peek()) {
		s.rest = s.rest[1:]
		return false
	}
	return true
}

func closes(c byte) bool { return c == '}' || c == ']' }

// key consumes a key and its colon, and returns the key with its quotes.
func (s *scanner) key() []byte {
	quoted := s.rest[:stringLength(s.rest)]
	s.rest = s.rest[len(quoted):]
	s.peek()
	s.rest = s.rest[1:]
	return quoted
}

// skip consumes a value.
func (s *scanner) skip() {
	switch s.peek() {
	case '"':
		s.rest = s.rest[stringLength(s.rest):]
	case '{', '[':
		s.rest = s.rest[compoundLength(s.rest):]
	default:
		s.rest = s.rest[literalLength(s.rest):]
	}
}

func stringLength(data []byte) int {
	for end := 0; ; {
		end += 1 + bytes.IndexByte(data[end+1:], '"')
		backslashes := 0
		for data[end-1-backslashes] == '\\' {
			backslashes++
		}
		if backslashes%2 == 0 {
			return end + 1
		}
	}
}

func compoundLength(data []byte) int {
	depth := 0
	for i := 0; ; i++ {
		switch data[i] {
		case '"':
			i += stringLength(data[i:]) - 1
		case '{', '[':
			depth++
		case '}', ']':
			depth--
			if depth == 0 {
				return i + 1
			}
		}
	}
}

func literalLength(data []byte) int {
	for i, c := range data {
		if c == ',' || closes(c) {
			return i
		}
	}
	return len(data)
}
