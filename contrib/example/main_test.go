package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testport"
	"github.com/hessonite/kv/kvhost"
)

// startHosts runs the service three times, on disk and over TCP.
func startHosts(t *testing.T) (urls []string, stop []func()) {
	var peers []string
	for i := range 3 {
		peers = append(peers, fmt.Sprintf("n%d=%s", i, testport.Addr(t)))
	}
	for i := range 3 {
		clients, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		o := kvhost.Options{Cluster: "shop", ID: fmt.Sprint("n", i), Dir: t.TempDir(), Peers: peers}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() {
			defer clients.Close()
			is(t, run(ctx, clients, o), nil)
		})
		urls = append(urls, "http://"+clients.Addr().String())
		stop = append(stop, func() { cancel(); running.Wait() })
		t.Cleanup(stop[i])
	}
	return urls, stop
}

func TestTheServiceRunsOnThreeHosts(t *testing.T) {
	urls, stop := startHosts(t)
	client := &http.Client{Jar: newBrowser().jar, Transport: &http.Transport{}}
	client.Timeout = time.Minute
	defer client.CloseIdleConnections()
	get := func(url string) string {
		answer, err := client.Get(url)
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		equal(t, url, answer.StatusCode, http.StatusOK)
		return strings.TrimSpace(string(result(io.ReadAll(answer.Body)).of(t)))
	}
	serial := get(urls[0] + "/certmagic")
	for visit, i := range []int{0, 1, 2, 1} {
		if visit == 3 {
			stop[0]()
		}
		equal(t, "scs", get(urls[i]+"/scs"), fmt.Sprint("visit ", visit+1))
		equal(t, "fiber", get(urls[i]+"/fiber"), fmt.Sprint("visit ", visit+1))
		equal(t, "httprate", get(urls[i]+"/httprate"), "hello")
		equal(t, "limiter", get(urls[i]+"/limiter"), "hello")
		equal(t, "certmagic", get(urls[i]+"/certmagic"), serial)
		get(urls[i] + "/gocron")
	}
}

// Each README fits on a screen, and its Go stands in this module, line by line.
func TestREADMEsAreShortAndCompiled(t *testing.T) {
	bare := func(text []byte) string { return strings.Join(strings.Fields(string(text)), " ") }
	var code string
	for _, file := range result(filepath.Glob("*.go")).of(t) {
		code += bare(result(os.ReadFile(file)).of(t))
	}
	pages := result(filepath.Glob("../kv*/README.md")).of(t)
	equal(t, "pages", len(pages), 6)
	for _, page := range pages {
		text := result(os.ReadFile(page)).of(t)
		if lines := strings.Count(string(text), "\n"); lines > 45 {
			t.Errorf("%s has %d lines", page, lines)
		}
		for _, m := range regexp.MustCompile("(?s)```go\n(.*?)```").FindAllSubmatch(text, -1) {
			if !strings.Contains(code, bare(m[1])) {
				t.Errorf("%s: no file holds\n%s", page, m[1])
			}
		}
	}
}
