//go:build !unix

package outfile

import "os"

// keepOwner does nothing, because on Windows a new file inherits the permissions of its folder.
func keepOwner(*os.File, os.FileInfo) {}
