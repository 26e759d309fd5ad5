package rawqueue

import "github.com/hessonite/kv"

// claimBytes is how much one claim moves before it leaves the rest to the next.
const claimBytes = 4 << 20

// Taken is the result of a claim.
type Taken struct {
	Jobs []Job // at their running places
	// Handled counts the places, from the first on, at which no job waits any more.
	Handled int
}

// Take moves the waiting jobs at some places to the running places of a claim.
func (q Queue) Take(tx *kv.Tx, c Claim, places []string) (t Taken, _ error) {
	items, err := tx.GetMany(q.keys(places))
	size := 0
	for i, it := range items {
		if size > claimBytes {
			break
		}
		if t.Handled++; it.Exists() {
			j := JobAt(places[i], it.Value)
			q.remove(tx, j)
			j.Place = c.Place(j.ID())
			tx.Set(q.Key(j.Place), it.Value)
			t.Jobs, size = append(t.Jobs, j), size+len(it.Value)
		}
	}
	return t, err
}

func (q Queue) keys(places []string) [][]byte {
	keys := make([][]byte, len(places))
	for i, place := range places {
		keys[i] = q.Key(place)
	}
	return keys
}
