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
	reader   []byte // likewise, of the token that admits only reading
	operator func(*x509.Certificate) bool

	mu      sync.Mutex
	refused int
	logged  time.Time
}

// Access says whom a handler admits. Each part may be missing.
type Access struct {
	Token, ReadToken string
	IsOperator       func(*x509.Certificate) bool // sees only verified certificates
}

func newGate(a Access) *gate {
	return &gate{token: hashOf(a.Token), reader: hashOf(a.ReadToken), operator: a.IsOperator}
}

func hashOf(token string) []byte {
	if token = admin.TokenIn(token); token == "" {
		return nil
	}
	sum := sha256.Sum256([]byte(token))
	return sum[:]
}

// admit returns an *admin.Error unless the request is an operator's or a reader's. If both tokens
// are the same by mistake, it is a reader's.
func (g *gate) admit(r *http.Request) (mayWrite bool, _ error) {
	why := "neither the token nor a client certificate is an operator's"
	switch {
	case g.token == nil && g.reader == nil && g.operator == nil:
		why = "the service was started without an admin token, so it refuses all"
	case r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") != "":
		why = "browsers are refused; use kvctl"
	case g.hasCertificate(r):
		return true, nil
	case hasToken(r, g.reader):
		return false, nil
	case hasToken(r, g.token):
		return true, nil
	}
	return false, admin.Errorf(admin.Denied, "access denied: %s", why)
}

// onlyReads lists the routes that the reader's token admits. A new route is closed to it.
func onlyReads(route string) bool {
	switch route {
	case "GET status", "GET nodes", "GET identity", "POST check",
		"GET groups", "GET backup", "POST cut", "GET data", "POST read", "POST watch",
		"GET queues", "POST job", "POST tables":
		return true
	}
	return false
}

func hasToken(r *http.Request, hash []byte) bool {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	// An earlier kvctl sends the byte-order mark of its file.
	sum := sha256.Sum256([]byte(strings.TrimPrefix(token, "\ufeff")))
	return strings.EqualFold(scheme, "Bearer") && subtle.ConstantTimeCompare(sum[:], hash) == 1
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
