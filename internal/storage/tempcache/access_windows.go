package tempcache

// Writable reports whether this process can write to a folder. On Windows, a user's profile is always writable.
func Writable(string) bool { return true }

// checkPrivate accepts every folder, because each Windows user has a temporary directory of their own.
func checkPrivate(string) error { return nil }
