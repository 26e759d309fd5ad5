package kvtable

import "sync"

// declarations is the only state that the nodes of a process share. It describes the program, and
// no data: tables and migrations are declared before there is a node that could keep their order.
var declarations struct {
	sync.Mutex
	count      int64                       // of tables and migrations
	migrations map[string][]*coreMigration // those declared during initialization, by their files
}

// nextDeclaration returns a number above those of all earlier declarations.
func nextDeclaration() int64 {
	declarations.Lock()
	defer declarations.Unlock()
	declarations.count++
	return declarations.count
}

func (m *coreMigration) addToItsFile() {
	file := m.place.file
	if file == "" {
		return
	}
	declarations.Lock()
	defer declarations.Unlock()
	if declarations.migrations == nil {
		declarations.migrations = map[string][]*coreMigration{}
	}
	declarations.migrations[file] = append(declarations.migrations[file], m)
}

func migrationsInFile(name string) []*coreMigration {
	declarations.Lock()
	defer declarations.Unlock()
	return declarations.migrations[name]
}
