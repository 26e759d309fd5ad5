//go:build sqlite

package lone

// The driver has a build tag, because it needs a C compiler, and takes minutes to compile.
import _ "github.com/mattn/go-sqlite3"
