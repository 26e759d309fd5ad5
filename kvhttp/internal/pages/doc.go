// Package pages renders the reports of a node and of its cluster as HTML. The templates, the style
// and the script are in the folder assets.
package pages
