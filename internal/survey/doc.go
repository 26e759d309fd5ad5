// Package survey lets one process ask the others of its cluster for their state.
//
// The question is a stream of some protocol, and the answer is its only frame. So the side that
// answers reads nothing and changes nothing. States are JSON, to which later releases may add
// fields. A release that lacks the protocol refuses the stream with transport.ErrNoHandler.
package survey
