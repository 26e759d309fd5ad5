//go:build !unix || aix || solaris

package guard

import "os"

// spare returns nil: on these systems the engine does not know.
func spare(*os.File, int) error { return nil }
