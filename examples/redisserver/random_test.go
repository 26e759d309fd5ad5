//go:build redis

package main

import (
	"flag"
	"math/rand/v2"
	"strings"
	"testing"
)

var seed = flag.Uint64("seed", 1, "of TestRandomCommands")

// Two connections send the same random commands and transactions here and to Redis.
func TestRandomCommands(t *testing.T) {
	t.Logf("-seed %d", *seed)
	r := rand.New(rand.NewPCG(*seed, 0))
	forms := strings.Split("get K;set K V;set K V O;set K V O O;set K V pxat T;setnx K V;"+
		"getset K V;getdel K;getex K persist;getex K pxat T;mget K K;mset K V K V;msetnx K V K V;"+
		"strlen K;append K V;incr K;decrby K V;incrbyfloat K V;getrange K N N;setrange K N V;"+
		"del K;del K K;exists K K;touch K;type K;pexpireat K T;pexpireat K T C;expire K -1;"+
		"persist K;pexpiretime K;expiretime K;rename K K;renamenx K K;copy K K;copy K K replace;"+
		"ping;watch K;watch K K;watch K;unwatch;discard;get"+strings.Repeat(";multi;exec", 6), ";")
	choices := map[string][]string{
		"K": {"a", "b", "c", "d", "e"}, "V": {"1", "-7", "0.1", "x", "", "9223372036854775807"},
		"O": {"nx", "xx", "get", "keepttl"}, "C": {"nx", "xx", "gt", "lt"},
		"N": {"0", "1", "3", "-1", "-9"}, "T": {"4102444800001", "4102444800999", "0"},
	}
	ours, theirs := start(t).addr, redisServer(t)
	here := []*talker{talkTo(t, ours), talkTo(t, ours)}
	there := []*talker{talkTo(t, theirs), talkTo(t, theirs)}
	var sent []string
	for range 10_000 {
		words, i := strings.Fields(forms[r.IntN(len(forms))]), r.IntN(2)
		for j, w := range words {
			if all := choices[w]; all != nil {
				words[j] = all[r.IntN(len(all))]
			}
		}
		sent = append(sent, "AB"[i:i+1]+": "+strings.Join(words, " "))
		if got, want := here[i].do(t, words...), there[i].do(t, words...); got != want {
			t.Fatalf("%q\n got %q\nwant %q", sent[max(len(sent)-50, 0):], got, want)
		}
	}
}
