// One turn of a directory that goes back and forth between two releases. The CI builds this program
// with each. A turn checks the keys of the turn before, and replaces them. Each shard keeps its
// number of keys, so that no count can tell a stale key index. One partition is so large that it
// has a single entry in that index.
//
//	turns DIR TURN close|kill
//
// If DIR ends with ".host", it belongs to the only host of a cluster, and keeps the level of the
// first turn. Otherwise it belongs to a standalone node, which is always at its highest level.
package main

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvhost"
)

func keysOf(turn int) (keys []string) {
	for tag := 'a'; tag <= 'j' && turn > 0; tag++ {
		keys = append(keys, fmt.Sprintf("turn/{%c}%d", tag, turn))
	}
	for i := 0; i < 100 && turn > 0; i++ {
		keys = append(keys, fmt.Sprintf("turn/{b}%d.%d", turn, i))
	}
	slices.Sort(keys)
	return keys
}

// valueOf returns values of both kinds: those of later tags are long enough for the value log.
func valueOf(key string) []byte {
	tag := key[len("turn/{")]
	return bytes.Repeat([]byte(key), 60*int(tag-'a'))
}

func open(ctx context.Context, dir string, turn int) (_ *kv.Node, stop func() error) {
	if !strings.HasSuffix(dir, ".host") {
		node, err := kv.Open(ctx, kv.Options{Dir: dir})
		check(err)
		check(node.Ready(ctx))
		return node, node.Close
	}
	if turn == 1 {
		// No other program of the check listens at this address, so the port stays free.
		l, err := net.Listen("tcp", "127.0.0.3:0")
		check(err)
		check(os.WriteFile(dir+".peer", []byte("a="+l.Addr().String()), 0o600))
		check(l.Close())
	}
	peer, err := os.ReadFile(dir + ".peer")
	check(err)
	h, err := kvhost.Open(ctx,
		kvhost.Options{Cluster: "turns", ID: "a", Dir: dir, Peers: []string{string(peer)}})
	check(err)
	check(h.Ready(ctx))
	for turn == 1 && h.Node().View().Level < cluster.MaxLevel {
		time.Sleep(10 * time.Millisecond)
	}
	return h.Node(), h.Close
}

func main() {
	ctx := context.Background()
	turn, err := strconv.Atoi(os.Args[2])
	check(err)
	node, stop := open(ctx, os.Args[1], turn)
	// The scans go on for longer than the build of an index takes.
	for end := time.Now().Add(200 * time.Millisecond); time.Now().Before(end); {
		var got []string
		for item, err := range node.Scan(ctx, []byte("turn/")) {
			check(err)
			if !bytes.Equal(item.Value, valueOf(string(item.Key))) {
				log.Fatalf("turn %d finds %q as %.40q", turn, item.Key, item.Value)
			}
			got = append(got, string(item.Key))
		}
		if slices.Sort(got); !slices.Equal(got, keysOf(turn-1)) {
			log.Fatalf("turn %d finds %q", turn, got)
		}
		time.Sleep(5 * time.Millisecond)
	}
	for _, key := range keysOf(turn - 1) {
		check(node.Delete(ctx, []byte(key)))
	}
	for _, key := range keysOf(turn) {
		check(node.Set(ctx, []byte(key), valueOf(key)))
	}
	if os.Args[3] == "close" {
		check(stop())
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
