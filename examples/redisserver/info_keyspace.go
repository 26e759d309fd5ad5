package main

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

const (
	sampleKeys = 10_000           // INFO looks at no more, so that it stays cheap
	sampleAge  = 10 * time.Second // for which an estimate is used again
)

// expiryStats says how many keys expire, which the node does not count. Above sampleKeys it is an
// estimate: a scan goes by slots, so the hash picks the sample.
type expiryStats struct {
	taken time.Time
	lsn   cluster.LSN
	keys  int64
	share float64 // of the keys that expire
	mean  float64 // of their expiries, in Unix milliseconds
}

func infoKeyspace(s *server, line func(string, any)) {
	st := s.node.Status()
	if st.Keys == 0 {
		return
	}
	n := s.expiries.Load()
	if n == nil || !n.holds(st) {
		n = s.sampleExpiries(st)
	}
	line("db0", fmt.Sprintf("keys=%d,expires=%.0f,avg_ttl=%.0f", st.Keys,
		math.Round(n.share*float64(st.Keys)), max(n.mean-float64(time.Now().UnixMilli()), 0)))
}

func (n *expiryStats) holds(st kv.Status) bool {
	unchanged := n.lsn == st.LSN && n.keys == st.Keys
	return time.Since(n.taken) < sampleAge && (unchanged || min(n.keys, st.Keys) > sampleKeys)
}

func (s *server) sampleExpiries(st kv.Status) *expiryStats {
	ctx, cancel := context.WithTimeout(s.ctx, s.cfg.timeout)
	defer cancel()
	var seen, expiring, sum float64
	for it, err := range s.node.Scan(ctx, nil, kv.EarlierData(), kv.KeysOnly(),
		kv.Limit(sampleKeys)) {
		if err != nil { // INFO has to answer in every state; the sample is smaller then
			break
		}
		seen++
		if !it.ExpiresAt.IsZero() {
			expiring++
			sum += float64(it.ExpiresAt.UnixMilli())
		}
	}
	n := &expiryStats{time.Now(), st.LSN, st.Keys, expiring / max(seen, 1), sum / max(expiring, 1)}
	s.expiries.Store(n)
	return n
}
