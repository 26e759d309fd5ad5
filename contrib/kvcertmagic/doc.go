// Package kvcertmagic keeps the files and locks of github.com/caddyserver/certmagic in the cluster.
// So several hosts obtain and renew a certificate once.
//
//	certmagic.Default.Storage = kvcertmagic.New(h.Node(), "shop")
//
// A failed call can cost a certificate, and issuers ration those. So a call waits through an outage
// until the deadline of its context, or else for 30 seconds. Lock waits until its context ends.
// Within a TLS handshake, reads wait less, and not at all once an outage is known.
//
// A file is stored under "certmagic/NAME/PATH". Its value is the byte 1, the Unix time of the write
// in nanoseconds (8 bytes, big-endian), and the content. Private keys are not encrypted.
package kvcertmagic
