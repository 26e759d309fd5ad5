//go:build heavy

package kvtable

import (
	"errors"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// Only the copy beside a record is sure to be in the group that commits it.
func TestARunReadsTheSchemaOnceInEachShard(t *testing.T) {
	users := New("users", userID)
	users.Index("age", age)
	bubble(t, func(t *testing.T, n *kv.Node) {
		must(t, users.Prepare(t.Context(), n))
		all, shards := manyUsers(300), map[cluster.Shard]bool{}
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
			had := tx.Room().Keys
			for _, u := range all {
				shards[cluster.KeySlot(users.core.Keys.Record(userID(u).text)).Shard()] = true
				must(t, users.Put(tx, u))
			}
			if read := had - tx.Room().Keys; read != len(all)+len(shards) {
				t.Errorf("%d records in %d shards have read %d keys", len(all), len(shards), read)
			}
			return nil
		}))
	})
}

// The first mark sets a flag in the schema, without which a query would not look for marks.
func TestARunSeesTheSchemaThatItHasChanged(t *testing.T) {
	partitioned := Options[user]{Partitioned: true}
	id := func(u user) Key { return K("red", u.ID) }
	old, users := New("users", id, partitioned), New("users", id, partitioned)
	byAge := users.Index("age", func(u user) Key { return K("red", u.Age) })
	bubble(t, func(t *testing.T, n *kv.Node) {
		must(t, users.Prepare(t.Context(), n))
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
			err := errors.Join(users.Put(tx, user{ID: "ann"}), old.Put(tx, user{ID: "bob"}))
			if count, err := byAge.Count(tx, Query{Prefix: K("red")}); count != 2 {
				t.Errorf("the index has %d records, %v", count, err)
			}
			return err
		}))
	})
}
