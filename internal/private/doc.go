// Package private gives an exported struct a part that only this module can reach.
//
// Package kvhost and the tests must open nodes and voters with settings that users should not see.
// Go has no way to export a constructor to one module only, short of a global variable. So the
// options embed a Part under an unexported name, and the module's own code fills it in before it
// calls the ordinary Open:
//
//	private.Of(&options).Clock = skewed
package private
