package kvprom_test

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvprom"
)

// A secret is in no name, label or help text, and has no expiry that an alert could fire on.
func TestMetricsShowNothingOfTheSecret(t *testing.T) {
	const secret = "5f0c9a17e2b84d635f0c9a17e2b84d63"
	t.Setenv("HESSONITE_SECRET", secret)
	free, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	must(t, free.Close())
	ctx := within(t, time.Minute)
	h, err := kvhost.Open(ctx, kvhost.Options{Cluster: "orders", ID: "a", Dir: t.TempDir(),
		Peers: []string{"a=" + free.Addr().String()}})
	must(t, err)
	defer h.Close()
	must(t, h.Ready(ctx))
	r := prometheus.NewRegistry()
	r.MustRegister(kvprom.NewHost(h.Nodes))
	families, err := r.Gather()
	must(t, err)
	all := fmt.Sprint(families)
	for text, want := range map[string]bool{
		"hessonite_can_read": true,
		secret:               false,
		"hessonite-secret":   false, // with which its token begins
		"certificate_expiry": false,
	} {
		if strings.Contains(all, text) != want {
			t.Errorf("the metrics have %q: %v", text, !want)
		}
	}
}
