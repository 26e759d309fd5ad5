// Package mapped reads files through memory maps, and advises the kernel on Badger's own maps.
package mapped
