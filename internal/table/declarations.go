package table

import "sync"

// declarations is the only state that the nodes of a process share. It describes the program, and
// no data: tables and migrations are declared before there is a node that could keep their order.
var declarations struct {
	sync.Mutex
	count      int64                   // of tables and migrations
	migrations map[string][]*Migration // those declared during initialization, by their files
}

// nextDeclaration returns a number above those of all earlier declarations.
func nextDeclaration() int64 {
	declarations.Lock()
	defer declarations.Unlock()
	declarations.count++
	return declarations.count
}

// register adds a migration to those of its file, if it is declared during initialization.
func (m *Migration) register() {
	file := m.Site.File
	if file == "" {
		return
	}
	declarations.Lock()
	defer declarations.Unlock()
	if declarations.migrations == nil {
		declarations.migrations = map[string][]*Migration{}
	}
	declarations.migrations[file] = append(declarations.migrations[file], m)
}

// MigrationsInFile returns the migrations that a source file has declared during initialization.
func MigrationsInFile(name string) []*Migration {
	declarations.Lock()
	defer declarations.Unlock()
	return declarations.migrations[name]
}
