//go:build heavy

package kvhost

import (
	"strings"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/auth/secret"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhttp"
)

func TestPathIsASecretOnlyBesideAGoodOne(t *testing.T) {
	testkit.RealTime(t)
	const path = "/run/secrets/hessonite_cluster_secret"
	o := Options{Dir: t.TempDir()}
	t.Setenv(secret.Variable, path)
	_, err := Start(t.Context(), o)
	fails(t, err, kv.ErrInvalid, secret.Variable, "the name of a file")

	t.Setenv(secret.Variable, path+","+newSecret)
	h, err := Start(t.Context(), o)
	must(t, err)
	defer h.Close()
	status := askWithToken(h.Admin(kvhttp.AdminOptions{}), admin.Prefix+"status",
		keyOfSecret(t, newSecret).Token()).Body.String()
	if !strings.Contains(status, "guessable_secret") || strings.Contains(status, path) {
		t.Errorf("the status is %s", status)
	}
}
