package kv_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"log"
	"strings"
	"unicode/utf8"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtable"
)

// rowsOf yields the values in a file of JSON Lines. It refuses a field that T would drop.
func rowsOf[T any](file io.Reader) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for in := json.NewDecoder(file); ; {
			var text json.RawMessage
			var row T
			err := in.Decode(&text)
			if err == nil && !utf8.Valid(text) { // json would store U+FFFD
				err = fmt.Errorf("the row before byte %d is not UTF-8", in.InputOffset())
			} else if err == nil {
				strict := json.NewDecoder(bytes.NewReader(text))
				strict.DisallowUnknownFields()
				strict.UseNumber() // or a large integer in an any is rounded
				err = strict.Decode(&row)
			}
			if err == io.EOF || !yield(row, err) || err != nil {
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
