//go:build heavy

package consensus

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/transport"
)

// A list from a file may begin with a byte-order mark. No voter would ever answer under that ID.
func TestNoClusterIsFoundedWithAnInvisibleCharacterInAPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := transport.NewNetwork().Node("b")
		defer b.Close()
		c, err := Open(t.Context(), Options{ID: "b", Transport: b, Volatile: true,
			Peers: []Peer{{ID: "\ufeffa", Addr: "mem://a"}, {ID: "b", Addr: "mem://b"}}})
		if err == nil {
			defer c.Close()
		}
		if !errors.Is(err, cluster.ErrInvalid) || !strings.Contains(err.Error(), `write "a"`) {
			t.Errorf("got %v, want an error that corrects the ID", err)
		}
	})
}
