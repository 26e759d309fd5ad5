// Package transport connects nodes by streams of frames. All traffic between nodes goes through it:
// the replication log, checkpoints, forwarded requests and, through an adapter, Raft.
//
// Package kvhost sets one up, and needs only Secret and TLSFiles from here. The rest is for
// programs that put hosts together themselves, or bring a transport of their own.
//
// # Streams
//
// Each node has one [Transport]. It dials a [Peer] for a [Protocol], and the peer's handler for
// that protocol gets the other end of the [Stream]. When Dial returns, the peer has been identified
// and has accepted the stream.
//
// A stream carries frames in both directions, in order, and never loses one silently. Either a
// frame arrives after all frames sent before it, or the stream breaks at both ends. A broken stream
// stays broken. The caller that opened it decides whether to dial again and how to continue.
//
// A stream can end in three ways:
//
//   - CloseWrite announces that no more frames follow. The peer receives what was sent, then
//     io.EOF, and may still send. A Close after CloseWrite loses nothing if the peer continues to
//     receive.
//   - Close alone ends both directions at once. Frames in flight may be lost, and the peer gets
//     ErrBroken. When a handler returns, its stream is closed in this way. So a handler that has
//     sent an answer should call CloseWrite first.
//   - The stream breaks, with ErrBroken at both ends: the link fails, or the peer dies, falls
//     silent or violates the protocol. An end that has nothing to send sends heartbeats, and an end
//     that hears nothing for the idle time-out gives up. A peer that is alive but slow is not
//     silent: Send waits for it as long as the context allows.
//
// A cancelled Recv has no effect on the stream. A cancelled Send breaks the stream, because nobody
// could tell whether its frame arrived.
//
// # Who owns the bytes
//
// A [Frame] has a small head and an optional body, so that bulk data is sent without copying. After
// the call of Send, nobody may change these bytes, even if Send fails. One body may be sent on many
// streams at once. Received bytes are read-only too: in process they are the same memory that was
// sent.
//
// A received frame belongs to the receiver, which has two choices:
//
//   - Without Release, it may keep the bytes as long as it likes. The garbage collector frees them.
//   - With Release, it returns the memory for later frames, and must not use the frame again.
//
// Over TCP, a head or body above 2 KiB has a buffer of its own, which is at most an eighth larger
// than needed. Smaller ones share a chunk of 32 KiB, and keeping any part of a chunk keeps all of
// it in memory. So copy small parts that you keep for long.
//
// If a frame made with [NewFrame] is sent over TCP, the transport releases it as soon as its bytes
// are written or lost. In process, the receiver releases it, if it calls Release.
//
// # Checksums
//
// Over TCP each frame carries a CRC-32C of its head and another one of its body. Recv returns only
// frames that passed both. Code that needs the checksum of a body itself can share it with the
// transport, so that each end computes it only once: a sender passes a sum that it has already
// computed ([Frame.SetBodySum]), and a receiver reads the sum ([Frame.BodySum]). Checkpoints use
// this for the bodies of their sections.
//
// In process no checksum is computed. A sum that the sender has set stays with the body, unless an
// injected fault replaces the body.
//
// # Implementations
//
// [NewNetwork] is a network within one process, in which tests can inject faults: partitions in one
// direction, hangs, cuts, deaths, delays and damage. A hook ([Network.Intercept]) places a fault at
// an exact step of a protocol. The network runs in virtual time in testing/synctest bubbles.
//
// [ListenTCP] connects processes. Both implementations fail in the same two ways, by a reset or by
// silence, and both pass the same test suite.
//
// # Names
//
// Over TCP, each dial of a DNS name looks it up, so a new address is followed at once. If the
// look-up fails, or takes more than 100 ms, the transport dials the addresses that the name had
// last. The handshake checks that the same node answers there. The name of a peer that dials in is
// looked up ahead of need, and the source of its connection is the last resort. Up to 4096 names
// are remembered, in memory only: after a restart, a peer is found by a look-up or by its own dial.
//
// # Identity under TLS
//
// Off loopback, TCP needs a [Secret] or certificates. Each process derives the same authority from
// the secret, and signs a certificate for itself with it. So both ways end in mutual TLS.
//
// A certificate tells which node a peer is, by a URI (a subject alternative name) of the form
// hessonite://<cluster>/<node>. [NodeURI] returns such URIs, and documents how IDs are escaped. They
// are compared byte for byte, without wildcards, at both ends. A certificate without one names no
// node, so the authority may sign for others too, such as web servers.
//
// A dial to Peer{ID: "b"} succeeds only if the certificate of the answering peer names b. This is
// checked before any data is sent. In the same way, a peer that introduces itself as a is accepted
// only if its certificate names a. So the key of one node cannot be used to impersonate another,
// though a secret can. Other URIs and host names mean nothing here, because a node may move.
//
// [TCPOptions].TLSFiles provides everything that this needs. With TCPOptions.TLS, a program brings
// a configuration of its own. Certificates are checked when a stream is opened. Open streams are
// not cut when a certificate expires or is replaced.
//
// # Protection from unknown peers
//
// Anybody can connect to a port. Until a dialler has been identified it costs one place among
// TCPOptions.MaxHandshakes for at most TCPOptions.HandshakeTimeout, one goroutine, and the work of
// a TLS handshake.
//
// When all places are taken, a new connection replaces the oldest one of the host that has the
// most. A host is an IPv4 address, or 64 bits of an IPv6 address. So neither ten thousand silent
// connections nor a host that keeps opening new ones can keep a node out. MaxConns and MaxPeerConns
// limit identified peers. Streams of the protocol "watch" are counted apart from all others, and so
// are those of clients, which only dial ([NewTCPClient]).
//
// Refused connections are counted by reason ([Stats].RefusedFor). Each reason ([Refusal]) is logged
// at most every ten seconds.
//
// There is no limit on how often somebody may connect. If unknown peers can reach the port and use
// up processor time with TLS handshakes, put a firewall in front of it.
//
// # Versions
//
// Each end offers the oldest and the newest version of the frame format that it supports. The two
// use the newest version that they have in common. The directory testdata has examples of each
// version. This package reads and writes it in exactly that form for as long as it supports it.
// Today it speaks only version 2, which added a frame for the scheduling delay to those of 1.
//
// # Writing another transport
//
// Implement [Transport] and [Stream] with the exported names of this package. Return its errors,
// wrapped, so that errors.Is finds them. Then run the suite in package transporttest, which defines
// the contract. Its Example is a complete transport over net.Pipe in about 250 lines.
//
// These points matter, in the order in which you will meet them:
//
//  1. Dial returns only when the peer has said which node it is and that it serves the protocol.
//     Each way in which this can fail has its own error.
//  2. Send takes over the frame, and blocks while the peer is slow. Limit the queue in bytes and in
//     frames. But hold at least some small frames in each direction, so that two ends that both
//     send first do not block each other.
//  3. A cancelled Recv must do no harm. So the goroutine that reads from the network must not be
//     the one that waits for the context.
//  4. Each goroutine has an owner: remove waits for the handlers, and Close waits for everything.
//     Both close the streams first.
//  5. Frames carry checksums, unless the layer below has some (the 16 bits of TCP are not enough).
//     Calling SetBodySum on a received frame promises that its body was verified with that sum. A
//     transport need neither use the sender's sums nor set any. Check the size of a frame before
//     you allocate memory for it, and allocate as bytes arrive, not as they are announced.
//  6. Notice silence. A peer that was stopped, or whose cable was pulled, sends no farewell.
//
// A transport with more abilities declares them by optional interfaces, such as [StatsProvider]. So
// does a stream, with [TrySender] and [ArrivalCounter]. Without the latter, a large frame on a slow
// link looks like silence. [Transport] and [Stream] themselves will not grow.
package transport
