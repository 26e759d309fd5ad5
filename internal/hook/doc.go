// Package hook is how the other packages of this module reach into a node, beyond its public API.
//
// Before a node is opened, they set its Settings: package kvhost says which host runs it, and tests
// make a step fail, or give it a clock that runs wrong or an engine that breaks. Afterwards they
// reach the node within a kv.Node (NodeOf), or keep something with it (Attached). Package kvtable
// has only a kv.Reader, and reaches the node through its Door.
//
// Despite its name, the package holds no callbacks for users. It cannot be renamed, because
// released versions of kvprom import it by this path, and a program may update only the root
// module.
package hook
