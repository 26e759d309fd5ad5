// Package reverse connects a replica to a primary that nobody can dial.
//
// Replicas normally dial their primary. So a primary behind a closed port, once it is the only
// member in sync, would never get a second one: it could neither take writes nor be replaced. Such
// a primary opens the streams itself ([Dialer]), and the replica uses them in place of its own
// ([Inbox]).
//
// A reverse stream has the protocol of the stream that it replaces, with the prefix "reverse-". The
// replica sends an empty frame when it takes the stream. From then on, both ends act as if the
// replica had dialled.
package reverse
