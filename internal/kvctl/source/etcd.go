package source

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hessonite/kv/internal/admin"
)

// Etcd reads what `etcdctl get -w json` prints, once or several times. That does not tell when a
// lease ends. So keys with one expire after leaseTTL, or are left out if that is zero.
func Etcd(file io.Reader, leaseTTL time.Duration, to Sink) error {
	r, _, err := text(file) // keys and values are in base64, which U+FFFD breaks
	if errors.Is(err, errBoltFile) {
		return errEtcdSnapshot
	} else if err != nil {
		return err
	}
	e := etcdFile{limit: &io.LimitedReader{R: r, N: maxLine}, leaseTTL: leaseTTL, to: to}
	e.Decoder = json.NewDecoder(e.limit)
	for err == nil && (e.answers == 0 || e.More()) {
		err = e.answer()
	}
	if err == nil {
		if _, err = e.Token(); err == io.EOF {
			if e.more {
				to.Lacks("etcd has more keys than the file; run etcdctl without --limit")
			}
			return nil
		}
	}
	if e.sinkErr != nil {
		return e.sinkErr
	} else if e.limit.N == 0 {
		err = fmt.Errorf("an entry has more than %d MiB", maxLine>>20)
	}
	return fmt.Errorf("after %d entries, at byte %d, it is not the JSON of `etcdctl get -w json`: "+
		"%.200v", e.entries, e.InputOffset(), err)
}

type etcdFile struct {
	*json.Decoder
	limit    *io.LimitedReader // of the next value
	leaseTTL time.Duration
	to       Sink
	sinkErr  error

	answers, entries int
	more             bool // of the last answer
}

func (e *etcdFile) expect(want json.Delim) error {
	got, err := e.Token()
	if err == nil && got != want {
		return fmt.Errorf("%v is missing", want)
	}
	return err
}

func (e *etcdFile) answer() error {
	e.answers, e.more = e.answers+1, false
	err, hasHeader := e.expect('{'), false
	for err == nil && e.More() {
		var field json.Token
		switch field, err = e.Token(); field {
		case nil:
		case "kvs":
			err = e.list()
		case "more":
			err = e.Decode(&e.more)
		default:
			hasHeader = hasHeader || field == "header"
			err = e.Decode(new(json.RawMessage))
		}
	}
	if err == nil {
		err = e.expect('}')
	}
	if err == nil && !hasHeader {
		return errors.New(`"header" is missing`)
	}
	return err
}

func (e *etcdFile) list() error {
	if err := e.expect('['); err != nil {
		return err
	}
	for ; e.More(); e.entries++ {
		var pair struct {
			Key, Value []byte
			Lease      json.Number
		}
		e.limit.N = maxLine
		if err := e.Decode(&pair); err != nil {
			return err
		}
		entry := admin.Entry{Key: pair.Key, Value: pair.Value}
		if leased := pair.Lease != "" && pair.Lease != "0"; leased && e.leaseTTL == 0 {
			e.to.LeaveOut(pair.Key, "the key has a lease, whose end the file does not tell; "+
				"-lease-ttl gives it one")
			continue
		} else if leased {
			entry.Expires = time.Now().Add(e.leaseTTL).UnixMilli()
		}
		if e.sinkErr = e.to.Put(entry); e.sinkErr != nil {
			return e.sinkErr
		}
	}
	return e.expect(']')
}
