package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"testing"
	"time"

	"github.com/caddyserver/certmagic"

	"github.com/hessonite/kv/contrib/kvcertmagic"
)

func onDemand(t *testing.T, h host, issuer certmagic.Issuer) *certmagic.Config {
	magic, stop := withCertmagic(h, issuer)
	t.Cleanup(stop)
	magic.OnDemand = &certmagic.OnDemandConfig{}
	return magic
}

// handshakes answers with the serial number that a TLS server would get from certmagic.
func handshakes(magic *certmagic.Config) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), time.Hour) // far, so it must not count
		defer cancel()
		hello := &tls.ClientHelloInfo{ServerName: domain}
		cert, err := magic.GetCertificateWithContext(ctx, hello)
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintf(w, "%x", cert.Leaf.SerialNumber)
	}
}

func TestACertificateThatIsDueServesThroughAnOutage(t *testing.T) {
	onSplit(t, func(t *testing.T, c *split) {
		var issuer countingIssuer
		magic := onDemand(t, c.hosts[0], &issuer)
		server := handshakes(magic)
		_, serial := newBrowser().get(server, "/")
		magic.RenewalWindowRatio = 1 // it is due from now on
		c.outage()
		for round, most := range []time.Duration{5 * time.Second, 0, 0, 0, 0} {
			began := time.Now()
			equal(t, "served", flood(100, func(int) bool {
				_, body := newBrowser().get(server, "/")
				return body == serial
			}), 100)
			if took := time.Since(began); took > most {
				t.Fatalf("the handshakes of round %d took %v", round, took)
			}
			time.Sleep(25 * time.Second)
		}
		equal(t, "certificates issued in the outage", issuer.issued.Load(), 1)

		c.SetQuorum(true)
		for end := time.Now().Add(time.Minute); issuer.issued.Load() == 1; time.Sleep(time.Second) {
			if newBrowser().get(server, "/"); time.Now().After(end) {
				t.Fatal("no renewal after the outage")
			}
		}
	})
}

// A host without the certificate cannot serve. It says so, orders nothing, and holds nobody up.
func TestHandshakesWithoutACertificateFailInAnOutage(t *testing.T) {
	onSplit(t, func(t *testing.T, c *split) {
		var issuer countingIssuer
		equal(t, "served", passes(t, handshakes(onDemand(t, c.hosts[1], &issuer))), true)
		server := handshakes(onDemand(t, c.hosts[0], &issuer))
		c.outage()
		for _, most := range []time.Duration{15 * time.Second, 0} {
			began := time.Now()
			status, _ := newBrowser().get(server, "/")
			if took := time.Since(began); status == http.StatusOK || took > most {
				t.Errorf("status %d after %v", status, took)
			}
		}
		c.SetQuorum(true)
		time.Sleep(5 * time.Second)
		equal(t, "served afterwards", passes(t, server), true)
		equal(t, "certificates issued", issuer.issued.Load(), 1)
	})
}

// certmagic refreshes an OCSP staple within a handshake, and can do without the stored one.
func TestStaplesHoldUpNoHandshake(t *testing.T) {
	onSplit(t, func(t *testing.T, c *split) {
		ctx := context.WithValue(t.Context(), certmagic.ClientHelloInfoCtxKey,
			&tls.ClientHelloInfo{})
		s, staple := kvcertmagic.New(c.Node(1), "shop"), certmagic.StorageKeys.OCSPStaple(
			&certmagic.Certificate{Names: []string{domain}}, nil)
		is(t, s.Store(ctx, staple, []byte("good")), nil)
		equal(t, "staple", string(result(s.Load(ctx, staple)).of(t)), "good")
		c.outage()
		began := time.Now()
		for range 10 {
			for _, err := range []error{result(s.Load(ctx, staple)).err,
				s.Store(ctx, staple, nil)} {
				if err == nil || errors.Is(err, fs.ErrNotExist) {
					t.Errorf("in an outage: %v", err)
				}
			}
		}
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("ten handshakes have waited for %v", took)
		}
	})
}
