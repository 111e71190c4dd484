package launch

import "io/fs"

// On Windows, access control lists protect files, and a FileInfo says nothing about those.

func checkOwner(string, fs.FileInfo) error { return nil }

func othersCanRead(fs.FileInfo) bool { return false }
