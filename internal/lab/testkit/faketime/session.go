package faketime

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
)

// A session follows the Postgres protocol on one connection. It adds the calls that clock.sql needs, and hides their
// answers from the client.
type session struct {
	prepare           uint32        // the OID of faketime.prepare
	skew              *atomic.Int64 // of the database's clock
	requests, answers []byte        // the start of an incomplete message

	started       bool
	pid           uint32
	owed          []requester // one for each ReadyForQuery that is still to come
	unsynced      bool        // the client has sent part of an extended query
	prompts       int         // passwords or COPY data that Postgres has asked for, minus those that the client has sent
	ending        bool        // Postgres is about to close the connection
	inTransaction bool
	listening     bool
	notifying     bool // the transaction has sent a notification

	timeouts
}

type requester bool

const client, kit requester = false, true

// busy reports whether Postgres owes an answer.
func (s *session) busy() bool { return s.ending || (len(s.owed) > 0 || s.unsynced) && s.prompts <= 0 }

// idle reports whether the next request starts a transaction.
func (s *session) idle() bool {
	return s.started && len(s.owed) == 0 && !s.unsynced && !s.ending && !s.inTransaction
}

// cut splits off the first message, whose length follows a type of typeLen bytes. It returns nil for an incomplete one.
func cut(buf []byte, typeLen int) (message, rest []byte) {
	if len(buf) >= typeLen+4 {
		if n := typeLen + int(binary.BigEndian.Uint32(buf[typeLen:])); len(buf) >= n {
			return buf[:n], buf[n:]
		}
	}
	return nil, buf
}

// request takes bytes from the client, and returns those for Postgres.
func (s *session) request(p []byte) (out []byte) {
	s.requests = append(s.requests, p...)
	if !s.started {
		// A request to cancel starts like a session. It is never ready, and ends when Postgres closes the connection.
		out, s.requests = cut(s.requests, 0)
		if out == nil {
			return nil
		}
		s.started = true
		s.owed = append(s.owed, client)
		out = bytes.Clone(out)
	}
	for {
		var message []byte
		message, s.requests = cut(s.requests, 1)
		if message == nil {
			return out
		}
		switch message[0] {
		case 'Q', 'S', 'F': // Query, Sync, FunctionCall
			out = s.prepareIfIdle(out)
			s.owed = append(s.owed, client)
			s.unsynced = false
			s.prompts = 0
		case 'P', 'B', 'D', 'E', 'C': // Parse, Bind, Describe, Execute, Close
			out = s.prepareIfIdle(out)
			s.unsynced = true
		case 'p', 'c', 'f': // PasswordMessage, CopyDone, CopyFail
			s.prompts--
		case 'X': // Terminate
			s.ending = true
		}
		out = append(out, rewrite(message)...)
	}
}

// prepareIfIdle appends a call of faketime.prepare. Unlike a query, a FunctionCall keeps the unnamed statement.
func (s *session) prepareIfIdle(out []byte) []byte {
	if !s.idle() {
		return out
	}
	s.owed = append(s.owed, kit)
	now := time.Now().Add(time.Duration(s.skew.Load())).UTC().AppendFormat(nil, "2006-01-02 15:04:05.000000Z")
	out, _ = (&pgproto3.FunctionCall{Function: s.prepare, Arguments: [][]byte{now}}).Encode(out) // fails only above 1 GB
	return out
}

const timeoutAssignment = `\s+(lock_timeout|statement_timeout)\s*(?:=|to\b)\s*(?:'([^']*)'|(\d+))`

var rewrites = []struct {
	pattern *regexp.Regexp
	with    string
}{
	{regexp.MustCompile(`(?i)\bset\s+(local|session)` + timeoutAssignment), `call faketime.set('$2', '$3$4', '$1')`},
	// Only at the start of a statement, because ALTER DATABASE has this clause too.
	{regexp.MustCompile(`(?i)((?:^|[;\x00])\s*)set` + timeoutAssignment), `${1}call faketime.set('$2', '$3$4', '')`},
	// Inside Postgres, a fake lock timeout is a cancellation.
	{regexp.MustCompile(`(?i)\b(when|or)\s+lock_not_available\b`), `$0 or query_canceled`},
}

// rewrite replaces the SQL that clock.sql cannot replace with a function.
func rewrite(message []byte) []byte {
	if message[0] != 'Q' && message[0] != 'P' {
		return message
	}
	body := message[5:]
	if lower := bytes.ToLower(body); !bytes.Contains(lower, []byte("_timeout")) && !bytes.Contains(lower, []byte("lock_not_available")) {
		return message
	}
	for _, r := range rewrites {
		body = r.pattern.ReplaceAll(body, []byte(r.with))
	}
	return append(binary.BigEndian.AppendUint32([]byte{message[0]}, uint32(4+len(body))), body...)
}

// answer takes bytes from Postgres, and writes those for the client. It reports whether a transaction that sent a
// notification has ended.
func (s *session) answer(inbox *bytes.Buffer, p []byte) (notified bool) {
	s.answers = append(s.answers, p...)
	for {
		var message []byte
		message, s.answers = cut(s.answers, 1)
		if message == nil {
			return notified
		}
		switch body := message[5:]; message[0] {
		case 'R': // Authentication
			if kind := binary.BigEndian.Uint32(body); kind != pgproto3.AuthTypeOk && kind != pgproto3.AuthTypeSASLFinal {
				s.prompts++
			}
		case 'G': // CopyInResponse
			s.prompts++
		case 'K': // BackendKeyData
			s.pid = binary.BigEndian.Uint32(body)
		case 'V': // FunctionCallResponse
			if s.owed[0] == kit {
				var lock, statement time.Duration
				_, _ = fmt.Sscan(string(body[4:]), &lock, &statement)
				s.forSession = limits{lock: lock * time.Millisecond, statement: statement * time.Millisecond}
				s.current = s.forSession
				continue
			}
		case 'N': // NoticeResponse
			if s.report(body) {
				continue
			}
		case 'C': // CommandComplete
			s.completed(string(bytes.TrimSuffix(body, []byte{0})))
		case 'E': // ErrorResponse
			message = s.explain(message)
		case 'Z': // ReadyForQuery
			by := s.owed[0]
			s.owed = s.owed[1:]
			s.inTransaction = body[0] != 'I'
			s.statement = statement{}
			s.readySince = time.Now()
			if s.notifying {
				notified = true
				s.notifying = s.inTransaction
			}
			if by == kit {
				continue
			}
		}
		inbox.Write(message)
	}
}

func (s *session) completed(tag string) {
	s.statement.since = time.Time{}
	switch tag {
	case "LISTEN":
		s.listening = true
	case "NOTIFY":
		s.notifying = true
	case "COMMIT":
		s.current = s.forSession
	}
}

// report applies a notice from clock.sql. It returns false for any other notice.
func (s *session) report(body []byte) bool {
	var notice pgproto3.NoticeResponse
	if notice.Decode(body) != nil {
		return false
	}
	var what string
	var n int64
	if _, err := fmt.Sscanf(notice.Message, "faketime %s %d", &what, &n); err != nil {
		return false
	}
	switch d := time.Duration(n) * time.Millisecond; what {
	case "notify":
		s.notifying = true
	case "sleep":
		s.statement.sleepsUntil = time.UnixMicro(n).Add(-time.Duration(s.skew.Load()))
	case "lock_timeout":
		s.forSession.lock = d
		s.current.lock = d
	case "statement_timeout":
		s.forSession.statement = d
		s.current.statement = d
	case "local_lock_timeout":
		s.current.lock = d
	case "local_statement_timeout":
		s.current.statement = d
	case "idle":
		s.current.idle = d
	}
	return true
}
