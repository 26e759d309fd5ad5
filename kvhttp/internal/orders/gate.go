package orders

import (
	"crypto/sha256"
	"crypto/subtle"
	"crypto/x509"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/hessonite/kv/internal/admin"
)

// gate decides who is an operator.
type gate struct {
	token    []byte // its hash, so that a comparison does not tell its length; nil: there is none
	operator func(*x509.Certificate) bool

	mu      sync.Mutex
	refused int
	logged  time.Time
}

func newGate(token string, isOperator func(*x509.Certificate) bool) *gate {
	g := &gate{operator: isOperator}
	if token = admin.TokenIn(token); token != "" {
		sum := sha256.Sum256([]byte(token))
		g.token = sum[:]
	}
	return g
}

// admit returns an *admin.Error unless the request is an operator's.
func (g *gate) admit(r *http.Request) error {
	why := "neither the token nor a client certificate is an operator's"
	switch {
	case g.token == nil && g.operator == nil:
		why = "the service was started without an admin token, so it refuses all"
	case r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") != "":
		why = "browsers are refused; use kvctl"
	case g.hasToken(r) || g.hasCertificate(r):
		return nil
	}
	return admin.Errorf(admin.Denied, "access denied: %s", why)
}

func (g *gate) hasToken(r *http.Request) bool {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	// An earlier kvctl sends the byte-order mark of its file.
	sum := sha256.Sum256([]byte(strings.TrimPrefix(token, "\ufeff")))
	return strings.EqualFold(scheme, "Bearer") && subtle.ConstantTimeCompare(sum[:], g.token) == 1
}

// hasCertificate also requires the header, because a browser shows its certificate unasked.
func (g *gate) hasCertificate(r *http.Request) bool {
	cert := verifiedCertificate(r)
	return g.operator != nil && cert != nil && r.Header.Get(admin.Header) != "" && g.operator(cert)
}

func verifiedCertificate(r *http.Request) *x509.Certificate {
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
		return nil
	}
	return r.TLS.VerifiedChains[0][0]
}

// countRefusal returns the number of refusals so far, and whether to log this one. Unknown callers
// must not be able to fill the log.
func (g *gate) countRefusal() (total int, due bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.refused++
	if due = time.Since(g.logged) >= 10*time.Second; due {
		g.logged = time.Now()
	}
	return g.refused, due
}
