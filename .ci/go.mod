// This file also keeps the folder out of the root module, which every user downloads.
module ci

go 1.27.0

require golang.org/x/mod v0.44.0
