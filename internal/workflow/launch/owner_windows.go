package launch

import "io/fs"

// These checks do nothing on Windows. Files there are protected by access control lists, which fs.FileInfo does not
// expose.

func checkOwner(string, fs.FileInfo) error { return nil }

func othersCanRead(fs.FileInfo) bool { return false }
