package source

import (
	"errors"
	"io"
	"os"
	"regexp"
)

// The files that people have at hand, and that hold their data in a form that no reader takes.
var (
	errRedisDump = errors.New("this is a dump of Redis (dump.rdb), which only Redis reads. Start " +
		"one on it: redis-server --bind 127.0.0.1 --port 6390 --dir DIR --dbfilename FILE. Then " +
		"import -from redis redis://127.0.0.1:6390")
	errEtcdSnapshot = errors.New("this is a snapshot of etcd, " + etcdAdvice)
	errBoltFile     = errors.New("this is a file of bbolt, for which you give -from bbolt. Or it " +
		"is a snapshot of etcd, " + etcdAdvice)
)

const etcdAdvice = "which only etcd reads. Start one on what `etcdutl snapshot restore` makes of " +
	`it. Then import -from etcd the output of: etcdctl get --prefix "" -w json`

// startBytes is how much of a file tells its kind.
const startBytes = 20

var redisDump = regexp.MustCompile(`^(REDIS\d{4}|VALKEY\d{3})`)

// foreign returns the error that names the kind of a binary file, or nil.
func foreign(start []byte) error {
	switch {
	case redisDump.Match(start):
		return errRedisDump
	case len(start) == startBytes && string(start[16:]) == "\xed\xda\x0c\xed":
		return errBoltFile
	}
	return nil
}

// foreignFile is foreign for a name, which need not be that of a file.
func foreignFile(name string) error {
	if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	f, err := os.Open(name)
	if err != nil {
		return nil // the reader reports it
	}
	defer f.Close()
	start, _ := io.ReadAll(io.LimitReader(f, startBytes))
	return foreign(start)
}
