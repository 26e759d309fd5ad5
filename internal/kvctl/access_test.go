//go:build heavy

package kvctl

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/auth/secret"
	"github.com/hessonite/kv/internal/kvctl/client"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvtest"
)

func TestAddressesAreCompleted(t *testing.T) {
	for addr, want := range map[string]string{
		"n1:8": "https://n1:8/admin", "[::1]:8": "http://[::1]:8/admin",
		"localhost:8/ops/": "http://localhost:8/ops", "http://n1/": "http://n1/admin",
		"n1:8/": "https://n1:8/admin", "http://n1//": "http://n1",
		"https://localhost": "https://localhost/admin",
		":8":                "", "ftp://n1": "", "me:secret@n1": "", "n1:port": "", "n1?secret": "",
	} {
		got, err := client.AdminURL(addr, false)
		if got != want || (err != nil && strings.Contains(err.Error(), "secret")) {
			t.Errorf("%s: %q, %v", addr, got, err)
		}
	}
}

func (d *desk) file(content []byte) string {
	name := filepath.Join(d.TempDir(), "file")
	d.must(os.WriteFile(name, content, 0o600))
	return name
}

func TestTokenGoesOnlyToTheAddresses(t *testing.T) {
	atDesk(t, kvtest.NewGroup, 1, func(d *desk, _ *kvtest.Cluster) {
		d.serve("moved", http.RedirectHandler("http://other/", http.StatusTemporaryRedirect))
		d.serve("other", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			d.Error("the redirect was followed")
		}))
		d.kvctl("level -addr http://moved", 1, "not from an admin handler")
		d.kvctl("-addr http://down,http://moved -addr http://n1 level", 0)
		d.kvctl("level -addr=", 2, "no address")
		d.env = map[string]string{"KVCTL_ADDR": "http://n1"}
		d.kvctl("level", 2, "no token")
		d.env["KVCTL_TOKEN_FILE"] = d.file([]byte(deskToken + "\r\n"))
		d.kvctl("level", 0)
		d.kvctl("reset n1 -yes -token-file "+d.file([]byte("old")), 1, "access denied")
		d.kvctl("level -token-file "+d.file([]byte("a\nb")), 1, "one line")
	})
}

func TestHangingHostIsPassedOver(t *testing.T) {
	atDesk(t, kvtest.NewGroup, 3, func(d *desk, _ *kvtest.Cluster) {
		d.serve("n1", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			<-r.Context().Done()
		}))
		d.kvctl("level -timeout 5s", 0)
		d.kvctl("detach n3 -yes -timeout 5s", 0)
		d.kvctl("forget n3 -patience 10s", 1, "stop it first (trying again")
	})
}

func TestAnswersStayText(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		for status, code := range []int{http.StatusOK, http.StatusConflict} {
			d := newDesk(t)
			d.serve("n1", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set(admin.Header, "1")
				w.WriteHeader(code)
				const s = `a\u001b[1m\u202e"`
				_, _ = w.Write([]byte(`{"kind":"failed","message":"` + s +
					`,"text":["` + s + `," ` + s + `]}`))
			}))
			if strings.ContainsAny(d.kvctl("plan", status, `a\x1b[1m\u202e`), "\x1b\u202e") {
				t.Error("a control character was printed")
			}
		}
	})
}

func TestClientCertificate(t *testing.T) {
	testkit.RealTime(t)
	d := &desk{T: t}
	a := testkit.NewAuthority(t, "", nil, func(c *x509.Certificate) {
		c.IPAddresses = []net.IP{net.IPv4(127, 0, 0, 1)}
	})
	key, err := x509.MarshalPKCS8PrivateKey(a.Key)
	d.must(err)
	certFile, keyFile := d.file(testkit.PEM(a.Cert)), d.file(testkit.KeyPEM(t, a.Key))

	n, err := kv.Open(t.Context(), kv.Options{})
	d.must(err)
	defer n.Close()
	s := httptest.NewUnstartedServer(
		kvhttp.Admin(n, kvhttp.AdminOptions{ClientCertificate: a.Cert.Equal}))
	s.TLS = &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{a.Cert.Raw}, PrivateKey: a.Key}},
		ClientAuth:   tls.VerifyClientCertIfGiven,
		ClientCAs:    a.Pool(),
	}
	s.StartTLS()
	defer s.Close()
	d.env = map[string]string{"KVCTL_ADDR": s.Listener.Addr().String()}
	d.kvctl("level -ca "+certFile+" -cert "+certFile+" -key "+keyFile, 0)
	both := append(testkit.KeyPEM(t, a.Key), testkit.PEM(a.Cert)...)
	for _, content := range savedForms(string(both)) {
		d.kvctl("level -ca "+certFile+" -cert "+d.file(content)+" -key "+d.file(content), 0)
	}
	d.kvctl("level -ca "+certFile+" -cert "+d.file(a.Cert.Raw)+" -key "+d.file(key), 0)
	d.kvctl("level -cert "+certFile+" -key "+keyFile, 1, "failed to verify")
	d.kvctl("level -ca "+certFile+" -token-file "+d.file([]byte("any")), 1, "access denied")
}

func TestTokenComesFromTheSecret(t *testing.T) {
	const first, second = "5f0c9a17e2b84d635f0c9a17e2b84d63", "c81d4e7a09f3b625c81d4e7a09f3b625"
	list, err := secret.Parse(first)
	if err != nil {
		t.Fatal(err)
	}
	atDesk(t, kvtest.NewGroup, 1, func(d *desk, c *kvtest.Cluster) {
		var o kvhttp.AdminOptions
		*private.Of(&o) = list // as Host.Admin does
		h := kvhttp.Admin(c.Node(0), o)
		d.serve("n1", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.Contains(fmt.Sprint(r.URL, r.Header), first) {
				d.Error("the secret was sent")
			}
			h.ServeHTTP(w, r)
		}))
		for _, c := range []struct {
			secret, token, says string
			status              int
		}{
			{secret: first},
			{secret: `"plaintext, ` + first + ", " + second + "\"\r\n"},
			{second + "," + first, "", "accepts only " + list.Fingerprints(), 1},
			{first, "secret-of-the-tests", "no KVCTL_TOKEN", 1},
			{first, "\n", "is blank", 2},
			{"plaintext", "", "which is no secret", 2},
			{first[:20], "", "HESSONITE_SECRET: entry 1 of 1 has fewer", 2},
			{"", "", "set HESSONITE_SECRET", 2},
		} {
			d.env = map[string]string{"KVCTL_ADDR": "http://n1", "KVCTL_TOKEN": c.token,
				secret.Variable: c.secret}
			if out := d.kvctl("level", c.status, c.says); strings.Contains(out, first[:8]) {
				d.Errorf("the secret is shown: %s", out)
			}
		}
	})
}
