package kv_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"log"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtable"
)

// rowsOf yields the values in a file of JSON Lines. It refuses a field that T would drop.
func rowsOf[T any](file io.Reader) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		in := json.NewDecoder(file)
		in.DisallowUnknownFields()
		for {
			var row T
			if err := in.Decode(&row); err == io.EOF || !yield(row, err) || err != nil {
				return
			}
		}
	}
}

// This loads what PostgreSQL's row_to_json, or `kvctl export -records`, has written.
func Example_loadJSONLines() {
	type User struct{ Email, Name string }
	users := kvtable.New("users", func(u User) kvtable.Key { return kvtable.K(u.Email) })
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()

	file := strings.NewReader(`{"email":"ann@example.com","name":"Ann"}
{"email":"bob@example.com","name":"Bob"}`)
	count, err := users.Load(ctx, n, rowsOf[User](file))
	fmt.Println(count, err)
	// Output: 2 <nil>
}
