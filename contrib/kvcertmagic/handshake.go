package kvcertmagic

import (
	"context"
	"path"
	"time"

	"github.com/caddyserver/certmagic"
)

// With OnDemand, certmagic calls its storage within handshakes, even if it has a valid certificate:
// it asks whether one that is due for renewal still exists, and refreshes OCSP staples. It can do
// without either. So these calls wait briefly, and not at all once the store is known to be away.
const briefWait = 2 * time.Second

func inHandshake(ctx context.Context) bool {
	return ctx.Value(certmagic.ClientHelloInfoCtxKey) != nil
}

func isStaple(name string) bool { return path.Dir(name) == "ocsp" }

// isOfCertificate reports whether a path names a certificate, its key or its metadata.
func isOfCertificate(name string) bool {
	is, _ := path.Match("certificates/*/*/*", name)
	return is
}
