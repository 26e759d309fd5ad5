package rawqueue

import (
	"strings"

	"github.com/hessonite/kv"
)

// This file brings back the series of a backup.

// SeriesKinds returns what the queue keys of the lane's series begin with.
func (l Lane) SeriesKinds() []string {
	return []string{crons + forJSON(string(l)), schedules + forJSON(string(l))}
}

// SeriesAt decodes what a queue key holds, and reports whether that is a series that is not
// stopped.
func SeriesAt(qkey string, stored []byte) (Series, bool) {
	for _, kind := range []string{crons, schedules} {
		if name, ok := strings.CutPrefix(qkey, kind); ok {
			p := decodeSeries(SeriesName(name), stored, nil)
			p.qkeys = []string{qkey}
			return p, !p.Stopped
		}
	}
	return Series{}, false
}

// SeriesPrefixes returns what the keys of all series of a queue begin with.
func (q Queue) SeriesPrefixes() [][]byte { return q.keys(Lane("").SeriesKinds()) }

// Revive begins a series of an earlier time anew, unless one of its name is going. Its first run is
// that of the next period, so none runs twice.
func (q Queue) Revive(tx *kv.Tx, earlier Series) (begun bool, _ error) {
	present, err := q.series(tx, earlier.Name)
	if err != nil || !present.Stopped {
		return false, err
	}
	return true, q.Repeat(tx, earlier.Name, earlier.Given(), earlier.Value, earlier.Keep)
}
