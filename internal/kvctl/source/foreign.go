package source

import (
	"bytes"
	"errors"
	"io"
	"os"
	"regexp"

	"github.com/hessonite/kv/internal/textfile"
)

// The files that people have at hand, and that hold their data in a form that no reader takes.
var (
	errRedisDump = errors.New("this is a dump of Redis (dump.rdb), which only Redis reads. Start " +
		"one on it: redis-server --bind 127.0.0.1 --port 6390 --dir DIR --dbfilename FILE. Then " +
		"import -from redis redis://127.0.0.1:6390")
	errEtcdSnapshot = errors.New("this is a snapshot of etcd, " + etcdAdvice)
	errBoltFile     = errors.New("this is a file of bbolt, for which you give -from bbolt. Or it " +
		"is a snapshot of etcd, " + etcdAdvice)

	errCSV        = errors.New("this is a file of `kvctl scan -csv`, and " + recordsAdvice)
	errBackupFile = errors.New(
		"this is a file of a backup. Give its directory to `kvctl rewind`, " +
			"or import the output of `kvctl export -backup DIR`")
	errEncrypted = errors.New("this file is encrypted with age. If it is of a backup, import the " +
		"output of `kvctl export -backup DIR -decrypt FILE`")
)

const etcdAdvice = "which only etcd reads. Start one on what `etcdutl snapshot restore` makes of " +
	`it. Then import -from etcd the output of: etcdctl get --prefix "" -w json`

const recordsAdvice = "an import takes only what a plain `kvctl export` writes. Give bare " +
	"records to Load of their table, in your program"

// startBytes is how much of a file tells its kind.
const startBytes = 20

var (
	redisDump = regexp.MustCompile(`^(REDIS\d{4}|VALKEY\d{3})`)
	csvHeader = regexp.MustCompile(`^"?\(key\)"?[,;\t]`)
)

// foreign returns the error that names the kind of a file, or nil.
func foreign(start []byte) error {
	switch {
	case redisDump.Match(start):
		return errRedisDump
	case len(start) == startBytes && string(start[16:]) == "\xed\xda\x0c\xed":
		return errBoltFile
	case csvHeader.MatchString(textfile.Text(start)):
		return errCSV
	case bytes.HasPrefix(start, []byte("hessckpt")):
		return errBackupFile
	case bytes.HasPrefix(start, []byte("age-encryption.org/")):
		return errEncrypted
	}
	return nil
}

// foreignFile is foreign for a name, which need not be that of a file.
func foreignFile(name string) error {
	info, err := os.Stat(name)
	if err != nil || !info.Mode().IsRegular() {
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
