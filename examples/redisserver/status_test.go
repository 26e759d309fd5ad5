package main

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/hessonite/kv/examples/redisserver/internal/resp"
)

// What a server answers reaches the operator's terminal as text only.
func TestStatusShowsTextOnly(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				in := resp.NewReader(c)
				for in.Receive() == nil {
					for words, _ := in.Command(false); words != nil; words, _ = in.Command(false) {
						if !strings.EqualFold(string(words[0]), "info") {
							_, _ = io.WriteString(c, "-ERR unknown command\r\n")
							continue
						}
						info := "# Server\r\nnode_state:\x1b[2Jprimary\x07\r\nrole:master\r\n"
						_, _ = io.WriteString(c, fmt.Sprintf("$%d\r\n%s\r\n", len(info), info))
					}
				}
			}()
		}
	}()
	var out, errs strings.Builder
	if status := run(t.Context(), []string{"status", "-once", "-addr", l.Addr().String()}, &out, &errs); status != 0 {
		t.Fatalf("status %d: %s", status, errs.String())
	}
	if text := out.String(); strings.ContainsAny(text, "\x1b\x07") || !strings.Contains(text, "[2Jprimary") {
		t.Errorf("%q", text)
	}
}
