//go:build heavy

package kvhttp

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/kvhttp/internal/adminapi"
)

const writeToken, readToken = "secret-of-the-tests", "look-and-do-not-touch"

func adminNode(t *testing.T) *kv.Node {
	t.Helper()
	n, err := kv.Open(t.Context(), kv.Options{ID: "n1"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() })
	return n
}

func TestAdminAdmitsOnlyOperators(t *testing.T) {
	n := adminNode(t)
	chain := func(name string) []*x509.Certificate {
		return []*x509.Certificate{{Subject: pkix.Name{CommonName: name}}}
	}
	verified := func(name string) *tls.ConnectionState {
		return &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{chain(name)}}
	}
	token := AdminOptions{Token: writeToken + "\n"}
	cert := AdminOptions{
		ClientCertificate: func(c *x509.Certificate) bool { return c.Subject.CommonName == "ops" },
	}
	for name, c := range map[string]struct {
		options       AdminOptions
		token, header string
		tls           *tls.ConnectionState
		admitted      bool
	}{
		"the token":        {token, writeToken, "Accept", nil, true},
		"the certificate":  {cert, "", admin.Header, verified("ops"), true},
		"no options":       {AdminOptions{}, "", admin.Header, verified("ops"), false},
		"a blank token":    {AdminOptions{Token: " "}, "", admin.Header, nil, false},
		"a shorter token":  {token, writeToken[:16], admin.Header, nil, false},
		"no token at all":  {cert, "", admin.Header, nil, false},
		"no opt-in":        {token, "", admin.Header, verified("ops"), false},
		"a node's":         {cert, "", admin.Header, verified("n1"), false},
		"an old browser":   {cert, "", "Accept", verified("ops"), false},
		"a page's request": {token, writeToken, "Origin", nil, false},
		"a browser":        {token, writeToken, "Sec-Fetch-Site", nil, false},
		"not verified": {cert, "", admin.Header,
			&tls.ConnectionState{PeerCertificates: chain("ops")}, false},
	} {
		h := Admin(n, c.options)
		for route := range h.(*adminapi.Handler).Routes() {
			method, path, _ := strings.Cut(route, " ")
			w, r := httptest.NewRecorder(), httptest.NewRequest(method, admin.Prefix+path, nil)
			r.Header.Set("Authorization", "Bearer "+c.token)
			r.Header.Set(c.header, "1")
			r.TLS = c.tls
			if h.ServeHTTP(w, r); (w.Code != http.StatusUnauthorized) != c.admitted {
				t.Errorf("%s, %s: %d %s", name, route, w.Code, w.Body)
			}
		}
	}
}

func TestTheReadTokenAdmitsOnlyReading(t *testing.T) {
	n := adminNode(t)
	for _, token := range []string{"", writeToken, readToken} {
		h := Admin(n, AdminOptions{Token: token, ReadToken: readToken + "\n"})
		var refused []string
		for route := range h.(*adminapi.Handler).Routes() {
			method, path, _ := strings.Cut(route, " ")
			if code := adminCall(h, method, admin.Prefix+path, readToken, "").Code; code == 403 {
				refused = append(refused, route)
			} else if code == 401 || adminCall(h, method, admin.Prefix+path, "", "").Code != 401 {
				t.Errorf("beside the token %q: %s", token, route)
			}
		}
		slices.Sort(refused)
		if got := strings.Join(refused, ","); got != "GET restore,POST run,POST write,PUT restore" {
			t.Errorf("beside the token %q, it refuses %s", token, got)
		}
	}
}

func TestOnlyTheAdminHandlerShowsKeys(t *testing.T) {
	n := adminNode(t)
	if err := n.Set(t.Context(), []byte("key"), []byte("value")); err != nil {
		t.Fatal(err)
	}
	shows := func(h http.Handler, method string) bool {
		return strings.Contains(adminCall(h, method, "/v1/read", writeToken, "{}").Body.String(),
			"a2V5")
	}
	for _, h := range []http.Handler{Status(n), Health(n), Admin(n, AdminOptions{})} {
		if shows(h, "GET") || shows(h, "POST") {
			t.Errorf("%T shows keys", h)
		}
	}
	if !shows(Admin(n, AdminOptions{Token: writeToken}), "POST") {
		t.Error("an operator sees no key")
	}
}

func adminCall(h http.Handler, method, path, token, body string) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, path, strings.NewReader(body))
	r.Header.Set("Authorization", "Bearer "+token)
	h.ServeHTTP(w, r)
	return w
}

func TestAdminIsMountedAnywhere(t *testing.T) {
	h := Admin(adminNode(t), AdminOptions{Token: writeToken})
	for _, strip := range []string{"", "/v1/ops", "/v1/ops/"} {
		w := adminCall(http.StripPrefix(strip, h), "GET", "/v1/ops/v1/nodes", writeToken, "")
		if !strings.Contains(w.Body.String(), `"n1"`) {
			t.Errorf("without %q: %s", strip, w.Body)
		}
	}
}

func TestAdminRunsACheckedOrderOnceAndLogsIt(t *testing.T) {
	var log strings.Builder
	h := Admin(adminNode(t),
		AdminOptions{Token: writeToken, Logger: hclog.New(&hclog.LoggerOptions{Output: &log})})
	const reset = `{"name":"reset","node":"n1"`
	var check admin.Check
	w := adminCall(h, "POST", "/v1/check", writeToken, reset+"}")
	if err := json.Unmarshal(w.Body.Bytes(), &check); err != nil || !check.Dangerous {
		t.Fatalf("%s: %v", w.Body, err)
	}
	basis := `,"basis":"` + check.Basis + `"}`
	for _, c := range [][2]string{
		{reset + "}", `"changed"`},
		{reset + `,"force":true` + basis, `"changed"`},
		{`{"name":"level"}`, `"changed"`},
		{`{"name":"merge"}`, "has no order"},
		{`{"name":"reset"}`, "it runs n1"},
		{`{"name":"split"}`, "name the nodes"},
		{reset + basis, "has dropped"},
		{reset + basis, `"changed"`},
	} {
		w := adminCall(h, "POST", "/v1/run", writeToken, c[0])
		if !strings.Contains(w.Body.String(), c[1]) {
			t.Errorf("%s: %s", c[0], w.Body)
		}
	}
	for range 100 {
		adminCall(h, "POST", "/v1/run", "secret of yesterday", "")
	}
	all := log.String()
	if denied := strings.Count(all, "refused an admin request"); denied == 0 || denied > 50 ||
		strings.Count(all, "order is done: from=") != 1 || strings.Contains(all, "secret") {
		t.Errorf("the log:\n%s", all)
	}
}

func TestUnfitTokenAdmitsNobodyAndSaysWhy(t *testing.T) {
	n := adminNode(t)
	for token, why := range map[string]string{
		"fifteen-letters":                          "fewer than 16 characters",
		"ÄÖÜÄÖÜÄÖ":                                 "fewer than 16 characters",
		" \tx \r\n                 ":               "fewer than 16 characters",
		"two-lines-of\na-long-token":               "one line",
		"U\x00T\x00F\x00-\x001\x006\x00 \x00t\x00": "UTF-8",
		"sixteen-letters!":                         "",
	} {
		for field, o := range map[string]AdminOptions{
			"AdminOptions.Token":     {Token: token, ReadToken: readToken},
			"AdminOptions.ReadToken": {Token: writeToken, ReadToken: token},
		} {
			var log strings.Builder
			o.Logger = hclog.New(&hclog.LoggerOptions{Output: &log})
			h := Admin(n, o)
			atStart := log.String()
			w := adminCall(h, "GET", "/v1/nodes", strings.TrimSpace(token), "")
			if admitted := w.Code == http.StatusOK; admitted != (why == "") {
				t.Errorf("%s %q: %d", field, token, w.Code)
			}
			for _, text := range []string{atStart, w.Body.String()} {
				named := strings.Contains(text, field) && strings.Contains(text, why)
				if named != (why != "") || strings.Contains(text, token) {
					t.Errorf("%s %q: %s", field, token, text)
				}
			}
			other := map[bool]string{true: readToken, false: writeToken}[o.Token == token]
			if w := adminCall(h, "GET", "/v1/nodes", other, ""); w.Code != http.StatusOK {
				t.Errorf("beside %s %q, the other token: %s", field, token, w.Body)
			}
		}
	}
}
