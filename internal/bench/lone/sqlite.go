package lone

import (
	"context"
	"database/sql"
	"fmt"
	"path/filepath"
	"time"
)

// SQLite measures SQLite as a careful user sets it up.
func SQLite(ctx context.Context, c Config) (Results, error) { return measure(ctx, c, &sqlite{}) }

// SQLiteVersion returns the version of the library. It fails if this program lacks the driver.
func SQLiteVersion() (string, error) {
	db, err := sql.Open("sqlite3", ":memory:")
	if err != nil {
		return "", fmt.Errorf("build with -tags sqlite: %w", err)
	}
	defer db.Close()
	var version string
	err = db.QueryRow("SELECT sqlite_version()").Scan(&version)
	return version, err
}

// sqlite has one connection, at which writers wait in line. Its calls take no context, because the
// driver would have to watch that, which costs time.
type sqlite struct {
	db    *sql.DB
	stmts map[string]*sql.Stmt
}

const (
	settings = "?_journal_mode=WAL&_synchronous=FULL&_txlock=immediate&_cache_size=-65536&_mutex=no"

	schema = `CREATE TABLE IF NOT EXISTS people (tenant INTEGER, id INTEGER, name TEXT,
		created INTEGER, email TEXT, city TEXT, score INTEGER, note TEXT,
		PRIMARY KEY (tenant, id)) WITHOUT ROWID;
		CREATE INDEX IF NOT EXISTS by_name ON people (tenant, name);
		CREATE INDEX IF NOT EXISTS by_created ON people (tenant, created);`
	emailIndex = "CREATE INDEX IF NOT EXISTS by_email ON people (tenant, email)"

	ofTenant = `SELECT tenant, id, name, created, email, city, score, note FROM people
		WHERE tenant = ? `
)

var statements = map[string]string{
	"insert": "INSERT INTO people VALUES (?, ?, ?, ?, ?, ?, ?, ?)",
	"get":    ofTenant + "AND id = ?",
	"page":   ofTenant + fmt.Sprint("AND name >= ? ORDER BY name, id LIMIT ", perPage),
	"filter": ofTenant + "AND city = ? ORDER BY id",
	// SQLite rewrites the index entries of each column that a statement names.
	"set score": "UPDATE people SET score = ? WHERE tenant = ? AND id = ?",
	"set keys":  "UPDATE people SET score = ?, name = ?, created = ? WHERE tenant = ? AND id = ?",
	"delete":    "DELETE FROM people WHERE tenant = ?",
}

func (s *sqlite) open(dir string, withEmail bool) (err error) {
	s.db, err = sql.Open("sqlite3", filepath.Join(dir, "people.db")+settings)
	if err != nil {
		return err
	}
	s.db.SetMaxOpenConns(1)
	create := schema
	if withEmail {
		create += emailIndex
	}
	if _, err := s.db.Exec(create); err != nil {
		return err
	}
	s.stmts = map[string]*sql.Stmt{}
	for name, text := range statements {
		s.stmts[name], err = s.db.Prepare(text)
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *sqlite) settle() {}

func (s *sqlite) close() error {
	if s.db == nil {
		return nil
	}
	return s.db.Close()
}

func (s *sqlite) load(all []person) error {
	tx, err := s.db.Begin()
	if err != nil {
		return err
	}
	defer tx.Rollback()
	insert := tx.Stmt(s.stmts["insert"])
	for _, p := range all {
		_, err := insert.Exec(p.Tenant, p.ID, p.Name, p.Created.UnixMicro(), p.Email, p.City,
			p.Score, p.Note)
		if err != nil {
			return err
		}
	}
	return tx.Commit()
}

func (s *sqlite) get(id int64) (person, error) {
	return scan(s.stmts["get"].QueryRow(tenantOf(id), id))
}

func (s *sqlite) page(tenant int64, fromName string) ([]person, error) {
	return scanAll(s.stmts["page"].Query(tenant, fromName))
}

func (s *sqlite) filter(tenant int64, city string) ([]person, error) {
	return scanAll(s.stmts["filter"].Query(tenant, city))
}

// update reads the record and writes it back in one transaction, as kvtable's Update does.
func (s *sqlite) update(id int64, change func(*person)) error {
	tx, err := s.db.Begin()
	if err != nil {
		return err
	}
	defer tx.Rollback()
	old, err := scan(tx.Stmt(s.stmts["get"]).QueryRow(tenantOf(id), id))
	if err != nil {
		return err
	}
	p := old
	change(&p)
	if p.Name == old.Name {
		_, err = tx.Stmt(s.stmts["set score"]).Exec(p.Score, p.Tenant, id)
	} else {
		_, err = tx.Stmt(s.stmts["set keys"]).Exec(p.Score, p.Name, p.Created.UnixMicro(),
			p.Tenant, id)
	}
	if err != nil {
		return err
	}
	return tx.Commit()
}

func (s *sqlite) deleteTenant(tenant int64) (int, error) {
	result, err := s.stmts["delete"].Exec(tenant)
	if err != nil {
		return 0, err
	}
	deleted, err := result.RowsAffected()
	return int(deleted), err
}

func (s *sqlite) inOrder(tenant int64, index string) ([]person, error) {
	return scanAll(s.db.Query(ofTenant+"ORDER BY "+index+", id", tenant))
}

func scan(row interface{ Scan(...any) error }) (person, error) {
	var p person
	var created int64
	err := row.Scan(&p.Tenant, &p.ID, &p.Name, &created, &p.Email, &p.City, &p.Score, &p.Note)
	p.Created = time.UnixMicro(created).UTC()
	return p, err
}

func scanAll(rows *sql.Rows, err error) ([]person, error) {
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var all []person
	for rows.Next() {
		p, err := scan(rows)
		if err != nil {
			return nil, err
		}
		all = append(all, p)
	}
	return all, rows.Err()
}
