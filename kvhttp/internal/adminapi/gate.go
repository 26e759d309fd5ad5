package adminapi

import (
	"crypto/sha256"
	"crypto/subtle"
	"crypto/x509"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/auth/secret"
)

// Access says whom a handler admits. Each part may be missing.
type Access struct {
	Token, ReadToken string
	IsOperator       func(*x509.Certificate) bool // sees only verified certificates
	Secrets          secret.List                  // of the host; they count only if all else is missing
}

// hasOwn reports whether the program has said whom to admit, however badly.
func (a Access) hasOwn() bool {
	return admin.TokenIn(a.Token) != "" || admin.TokenIn(a.ReadToken) != "" || a.IsOperator != nil
}

// faults says which tokens admit nobody, and why.
func (a Access) faults() (all []string) {
	for _, t := range []struct{ field, token string }{{"Token", a.Token}, {"ReadToken", a.ReadToken}} {
		if err := admin.CheckToken(admin.TokenIn(t.token)); err != nil {
			all = append(all, fmt.Sprintf("AdminOptions.%s admits nobody: %v", t.field, err))
		}
	}
	return all
}

// Log tells what an operator may not expect of a new handler. One that admits nobody is usual at the
// clients' address, and each of its refusals says why.
func (a Access) Log(to hclog.Logger) {
	for _, fault := range a.faults() {
		to.Error("an admin token is unfit", "error", fault)
	}
	if !a.hasOwn() && len(a.Secrets.Keys) > 0 {
		to.Info("the admin handler admits whoever has the cluster's secret",
			"fingerprints", a.Secrets.Fingerprints())
	}
}

// gate decides who is an operator.
type gate struct {
	writers, readers tokens
	operator         func(*x509.Certificate) bool

	hasOwn       bool     // see Access
	faults       []string // likewise
	fingerprints string   // of the secrets that it admits

	mu      sync.Mutex
	refused int
	logged  time.Time
}

func newGate(a Access) *gate {
	g := &gate{operator: a.IsOperator, hasOwn: a.hasOwn(), faults: a.faults()}
	g.writers.add(a.Token)
	g.readers.add(a.ReadToken)
	if !g.hasOwn {
		for _, key := range a.Secrets.Keys {
			g.writers.add(key.Token())
		}
		g.fingerprints = a.Secrets.Fingerprints()
	}
	return g
}

// tokens holds hashes, so that a comparison does not tell a token's length.
type tokens [][sha256.Size]byte

// add adds the token in the content of a file, unless it is missing or unfit.
func (t *tokens) add(content string) {
	if admin.Admits(content) {
		*t = append(*t, sha256.Sum256([]byte(admin.TokenIn(content))))
	}
}

func (t tokens) has(token string) bool {
	sum := sha256.Sum256([]byte(token))
	return slices.ContainsFunc(t, func(hash [sha256.Size]byte) bool {
		return subtle.ConstantTimeCompare(sum[:], hash[:]) == 1
	})
}

// admit returns an *admin.Error unless the request is an operator's or a reader's. If both tokens
// are the same by mistake, it is a reader's.
func (g *gate) admit(r *http.Request) (mayWrite bool, _ error) {
	token := tokenOf(r)
	switch {
	case r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") != "":
		return false, admin.Errorf(admin.Denied, "access denied: browsers are refused; use kvctl")
	case g.hasCertificate(r):
		return true, nil
	case g.readers.has(token):
		return false, nil
	case g.writers.has(token):
		return true, nil
	}
	return false, admin.Errorf(admin.Denied, "access denied: %s", g.whyNot(token))
}

// whyNot says why a token is refused.
func (g *gate) whyNot(token string) string {
	theirs := secret.FingerprintIn(token)
	why := "neither the token nor a client certificate is an operator's"
	switch {
	case g.hasOwn && theirs != "":
		why = "the service has a token or certificates of its own for operators, so " +
			secret.Variable + " does not admit: set KVCTL_TOKEN, or give -token-file or -cert"
	case g.hasOwn:
	case g.fingerprints == "":
		why = "the service was started without an admin token, and its handler has no secret, " +
			"so it refuses all"
	case theirs != "":
		why = fmt.Sprintf("kvctl has the secret %s, and this host accepts only %s: give kvctl the "+
			"hosts' %s", theirs, g.fingerprints, secret.Variable)
	default:
		why = "the service has no token of its own: give kvctl the hosts' " + secret.Variable +
			", and no KVCTL_TOKEN, token file or certificate"
	}
	return strings.Join(append([]string{why}, g.faults...), "; ")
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

// tokenOf returns the token of a request, or "".
func tokenOf(r *http.Request) string {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return ""
	}
	return token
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
