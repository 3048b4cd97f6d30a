package mesh

// The mesh asks for its defaults first, since programs of the first release compare them exactly. Only when the server refuses does
// it ask for less. A server tells its own limits nowhere but at the end of that refusal.

// Codes by which the server refuses a stream or a consumer.
const (
	codeInvalidStream    = 10052
	codeMaxBytesRequired = 10113
	codeStreamTooLarge   = 10122
)

// maxDescription leaves room for an ellipsis within the 4,096 bytes that a server allows a consumer's description.
const maxDescription = 4093
