//go:build heavy

package data_test

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhttp/internal/data"
	"github.com/hessonite/kv/kvtable"
)

// The value that kvctl writes may come from a record that an index build had written last.
func TestAWatchYieldsEachWriteOfKvctl(t *testing.T) {
	type user struct{ ID, Name string }
	must := testkit.Must
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		n, err := kv.Open(ctx, kv.Options{})
		must(t, err)
		defer n.Close()
		users := kvtable.New("users", func(u user) kvtable.Key { return kvtable.K(u.ID) })
		must(t, n.Transact(ctx, func(tx *kv.Tx) error { return users.Put(tx, user{"a", "Ann"}) }))
		indexed := kvtable.New("users", func(u user) kvtable.Key { return kvtable.K(u.ID) })
		indexed.Index("id", func(u user) kvtable.Key { return kvtable.K(u.ID) })
		must(t, indexed.Prepare(ctx, n))
		stored, err := n.Lookup(ctx, []byte("kvtable/users/r/a#"))
		must(t, err)

		names := make(chan string, 10)
		go func() {
			for c, err := range users.Watch(ctx, n, kvtable.Key{}, kv.Now) {
				if err == nil {
					names <- c.Value.Name
				}
			}
		}()
		synctest.Sleep(time.Second)
		for name, w := range map[string]admin.Write{
			"set":        {Action: admin.Set},
			"raw import": {Action: admin.Import, Overwrite: true},
			"import":     {Action: admin.Import, Overwrite: true, Records: true},
		} {
			value := bytes.Replace(stored.Value, []byte("Ann"), []byte(name), 1)
			w.List = []admin.Entry{{Key: stored.Key, Value: value}}
			_, err := data.Write(ctx, n, w)
			must(t, err)
			synctest.Sleep(5 * time.Second)
			if len(names) != 1 || <-names != name {
				t.Fatalf("the watch has not yielded the %s once", name)
			}
		}
	})
}
