//go:build !unix

package outfile

import "os"

// keepOwner does nothing: on Windows a new file inherits the rights of its folder.
func keepOwner(*os.File, os.FileInfo) {}
