package main

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"
)

// The program says what is wrong with its flags, and ends with status 2; with 1 if it cannot begin.
func TestWrongUse(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	taken := l.Addr().String()
	for _, tt := range []struct {
		args   string // '' is an empty word, and _ a blank
		status int
		says   string
	}{
		{"-voter", 2, "need a cluster"},
		{"-bootstrap", 2, "needs a name that stays"},
		{"-bootstrap -id a,b", 2, "needs a name that stays"},
		{"-bootstrap -id a_", 2, `"a "; a node of a cluster needs a name that stays`},
		{"-auto-failover", 2, "need a cluster"},
		{"-sync-rate -1", 2, "cannot be negative"},
		{"-bootstrap -id a -listen 0.0.0.0:1", 2, "-announce is missing"},
		{"-bootstrap -id a -listen 127.0.0.1:1 -peer :2", 2, "-announce-peer is missing"},
		{"-tls-cert x", 2, "go together"},
		{"-log loud", 2, "no level"},
		{"-timeout 0", 2, "must be above zero"},
		{"-cluster shop_", 2, `-cluster: "shop " has blanks`},
		{"argument", 2, "unexpected argument"},
		{"-nonsense", 2, "not defined"},
		{"-h", 0, "Usage"},

		// A variable that is not set.
		{"-id n1 -join ''", 2, "-join is empty"},
		{"-id n1 -bootstrap -join ,_", 2, "-join is empty"},
		{"-dir ''", 2, "-dir is empty"},
		{"-requirepass ''", 2, "-requirepass is empty"},
		{"-cluster ''", 2, "-cluster is empty"},
		{"-tls-cert ''", 2, "-tls-cert is empty"},
		{"-announce ''", 2, "-announce is empty"},

		// Addresses, each with the right form.
		{"-listen nonsense", 2, `-listen: "nonsense": the port is missing: write nonsense:PORT`},
		{"-listen 7001", 2, `-listen: "7001": the host is missing: write 127.0.0.1:7001`},
		{"-listen 127.0.0.1:http", 2, `"http" is no port`},
		{"-http http://127.0.0.1:8001/", 2, "-http: \"http://127.0.0.1:8001/\": an address has no scheme: write 127.0.0.1:8001\n"},
		{"-id n1 -join nonsense", 2, `-join: "nonsense": the port is missing`},
		{"-id n1 -join ::1:17001", 2, `-join: "::1:17001": an IPv6 address stands in brackets: write [::1]:17001`},
		{"-id n1 -join [::1]", 2, `-join: "[::1]": the port is missing: write [::1]:PORT`},
		{"-id n1 -join tcp://a:1,b:2", 2, `-join: "tcp://a:1": an address has no scheme: write a:1`},
		{"-id n1 -join a:0", 2, `-join: "a:0": nobody listens on port 0`},
		{"-id n1 -join a:1 -announce 0.0.0.0:7001", 2, `-announce: "0.0.0.0:7001": others cannot connect there: give a name or an address of this host, as HOST:7001`},
		{"-id n1 -join a:1 -announce [::]:7001", 2, `-announce: "[::]:7001": others cannot connect there`},
		{"-id n1 -join a:1 -announce-peer :17001", 2, `-announce-peer: ":17001": others cannot connect there`},
		{"-id n1 -join a:1 -announce-peer b:0", 2, `-announce-peer: "b:0": others cannot connect to port 0`},
		{"-id n1 -join a:1 -announce b:1,c:2", 2, `-announce: "b:1,c:2": one address is wanted`},
		{"-listen " + taken, 1, "-listen: listen tcp " + taken},
		{"-listen 127.0.0.1:0 -http " + taken, 1, "-http: listen tcp " + taken},
		{"-id n1 -bootstrap -listen 127.0.0.1:0 -peer " + taken, 1, "-peer: listen: listen tcp " + taken},

		{"-listen 127.0.0.1:0 -tls-cert x -tls-key y -tls-ca z", 1, "-tls-cert, -tls-key, -tls-ca: open x"},
		{"status -every 0", 2, "-every must be above zero"},
		{"status -once -addr ''", 2, "-addr is empty"},
		{"status -once -addr ::1:7001", 2, `-addr: "::1:7001": an IPv6 address stands in brackets: write [::1]:7001`},
		{"status -once -addr " + taken + "9", 2, "is no port"},
	} {
		args := strings.Fields(tt.args)
		for i, a := range args {
			args[i] = strings.ReplaceAll(strings.ReplaceAll(a, "''", ""), "_", " ")
		}
		var out, errs strings.Builder
		if status := run(context.Background(), args, &out, &errs); status != tt.status || !strings.Contains(errs.String(), tt.says) {
			t.Errorf("%s: status %d, %q, want %d, %q", tt.args, status, errs.String(), tt.status, tt.says)
		}
	}
}

// A server for clients may find a command in what a node sends, and answers with an error then.
func TestJoinAtClientsPortThatAnswers(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			_, _ = c.Read(make([]byte, 1))
			_, _ = c.Write([]byte("-NOAUTH Authentication required.\r\n"))
			_ = c.Close()
		}
	}()
	for _, more := range []string{"-voter", "-bootstrap"} {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		var out, errs strings.Builder
		args := []string{more, "-id", "n2", "-listen", "127.0.0.1:0", "-peer", "127.0.0.1:0", "-join", l.Addr().String()}
		if status := run(ctx, args, &out, &errs); status != 1 || !strings.Contains(errs.String(), "that is a port for clients") {
			t.Errorf("%v: status %d, %q", more, status, errs.String())
		}
	}
}

// Who gives -join the port for clients is told which one it takes.
func TestJoinAtClientsPort(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	for name, secure := range map[string]func(id string) []string{
		"plain": func(string) []string { return nil },
		"TLS":   func(id string) []string { return a.flags(t, id) },
	} {
		t.Run(name, func(t *testing.T) {
			n1 := start(t, append(secure("n1"), "-id", "n1", "-bootstrap", "-requirepass", "secret")...)
			for _, more := range [][]string{nil, {"-bootstrap"}} {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				var out, errs strings.Builder
				args := append(append(secure("n2"), more...), "-id", "n2", "-listen", "127.0.0.1:0", "-peer", "127.0.0.1:0", "-join", n1.addr)
				want := `-join: "` + n1.addr + `": that is a port for clients: give the port for nodes, -peer of that server`
				if status := run(ctx, args, &out, &errs); status != 1 || !strings.Contains(errs.String(), want) {
					t.Errorf("%v: status %d, %q", more, status, errs.String())
				}
			}
		})
	}
}
