package watch

import (
	"encoding/hex"
	"errors"
	"reflect"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
)

func feedSamples() [][]byte {
	g := cluster.GroupID{7}
	at := Position{From: FromVersion, Version: cluster.NewVersion(g, 3, 4), Skip: 5}
	r := feedRequest{Group: g, From: at, Prefix: []byte("k"), KeysOnly: true, Beat: 6, Tell: 8}
	b := feedBatch{Epoch: 3, At: at, Slots: cluster.Slots(1, 2),
		Events: []Event{{Key: []byte("k"), Value: []byte("v"), ExpiresAt: 9, Next: at}}}
	gone := feedBatch{Epoch: 3, At: at, Events: []Event{{Key: []byte("d"), Deleted: true, Next: at},
		{Key: []byte("x"), Deleted: true, Expired: true, Next: at}}}
	return [][]byte{r.encode(), b.encode(),
		encodeFeedEnd(&GapError{Why: "g"}), encodeFeedEnd(errors.New("e")), gone.encode()}
}

func TestFeedMessagesStay(t *testing.T) {
	want := []string{"0700000000000000000000000000000002030405016b010608",
		"01030203040503312d320102030405016b01760900", "020167", "030165",
		"0103020304050002020304050164000001020304050178000002"}
	for i, msg := range feedSamples() {
		if got := hex.EncodeToString(msg); got != want[i] {
			t.Errorf("message %d is %s, want %s", i, got, want[i])
		}
		for end := range msg {
			_, asRequest := decodeFeedRequest(msg[:end])
			_, asBatch := decodeFeedBatch(msg[:end], cluster.GroupID{7})
			if !errors.Is(asRequest, codec.ErrMalformed) ||
				!errors.Is(asBatch, codec.ErrMalformed) {
				t.Errorf("%d bytes of message %d: %v, %v", end, i, asRequest, asBatch)
			}
		}
	}
}

// What decodes means the same when it is encoded again.
func FuzzFeedMessages(f *testing.F) {
	for _, msg := range feedSamples() {
		f.Add(msg)
	}
	f.Fuzz(func(t *testing.T, msg []byte) {
		if r, err := decodeFeedRequest(msg); err == nil {
			if again, err := decodeFeedRequest(r.encode()); !reflect.DeepEqual(r, again) {
				t.Errorf("%+v became %+v, %v", r, again, err)
			}
		}
		g := cluster.GroupID{7}
		if b, err := decodeFeedBatch(msg, g); err == nil {
			if again, err := decodeFeedBatch(b.encode(), g); !reflect.DeepEqual(b, again) {
				t.Errorf("%+v became %+v, %v", b, again, err)
			}
		}
	})
}
