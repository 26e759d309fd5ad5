// A cluster without TLS gets a secret, and later another one. Each rolling restart also changes the
// release, so both must derive the same keys from a secret.

package main

import (
	"log"
	"strconv"
	"strings"
)

func init() { story("secret", secrets) }

const (
	secretVariable = "HESSONITE_SECRET"
	firstSecret    = "0f1e2d3c4b5a69788796a5b4c3d2e1f0"
	secondSecret   = "a0b1c2d3e4f5061728394a5b6c7d8e9f"
)

func (s *site) useSecrets(list ...string) {
	s.env = nil
	if len(list) > 0 {
		s.env = []string{secretVariable + "=" + strings.Join(list, ",")}
	}
}

func secrets(s *site) {
	s.begin(old)
	for i, list := range [][]string{
		{"plaintext", firstSecret}, {firstSecret, "plaintext"}, {firstSecret},
		{firstSecret, secondSecret}, {secondSecret, firstSecret}, {secondSecret},
	} {
		program := []string{old, today}[i%2]
		s.useSecrets(list...)
		for _, id := range peerIDs {
			s.replace(id, program)
		}
		s.load("a") // it writes while the worker restarts
		s.unload(worker)
		s.stop(worker)
		s.start(worker, program)
		s.load(worker)
		s.unload("a")
	}

	addr := s.ask("a", "admin")
	get := func() (string, error) {
		out, err := s.command(kvctl, "-addr", addr, "get", "count").CombinedOutput()
		log.Printf("kvctl: %v: %s", err, out)
		return string(out), err
	}
	if out, err := get(); err != nil || strings.TrimSpace(out) != strconv.Itoa(s.counted) {
		log.Panic("kvctl does not work with the secret alone")
	}
	for _, list := range [][]string{{firstSecret}, nil} {
		s.useSecrets(list...)
		if out, err := get(); err == nil || !strings.Contains(out, secretVariable) {
			log.Panic("kvctl is not refused, or not told why")
		}
		s.start(guest, today)
		s.fails(guest, "briefly ready", secretVariable)
		s.stop(guest)
	}
	s.unload(worker)
	s.stop(worker)
	s.start(worker, today) // without a secret
	s.fails(worker, "briefly add", secretVariable)
	s.count()
}
