//go:build heavy

package consensus

import (
	"testing"

	"github.com/hessonite/kv/internal/survey"
)

func FuzzVoterState(f *testing.F) {
	f.Add([]byte(`{"Seat":"a","Seats":[{"Seat":"a"},{"Seat":"b"}],"Leader":"a","Votes":true}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := survey.Decode[voterState](b)
		p := poll{"a": {s, err}}
		q := p.quorum(p.best().Seats)
		if voting, all := q.Count(); q.Leader != "" && voting <= all/2 {
			t.Errorf("a leader without a majority: %+v", q)
		}
	})
}

func FuzzClaimMessage(f *testing.F) {
	f.Add([]byte(`{"ID":"a","Living":true,"Voters":[{"ID":"a"}],"Addr":"a:1","Known":[{"ID":"b"}]}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decodeClaimMessage(b)
		if len(m.Known) > maxPeers || err != nil && m.Addr != "" {
			t.Errorf("%+v, %v", m, err)
		}
	})
}
