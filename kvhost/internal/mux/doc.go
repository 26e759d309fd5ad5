// Package mux puts the nodes of one host behind one transport, so that they share its listener and
// its certificate.
//
// The first node has the host's ID. The others are "ID#2", "ID#3" and so on. A stream between two
// first nodes is a plain stream of the transport, so a node without this package can be at either
// end.
//
// For any other stream, the number of the node that is dialled is part of the protocol:
// "replicate#2". The first frame holds the number of the node that dials, and nothing else. The
// rest of its name is what the transport has verified, so no host can pass for another's node.
//
// Streams between the nodes of one host stay in the process.
package mux
