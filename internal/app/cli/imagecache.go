package cli

import (
	"os"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/app/config"
)

// imageCache returns the directory in which commands and their local clusters share decoded
// images, or "" if there is none.
func imageCache() string {
	if dir, set := os.LookupEnv(config.Env("image-cache")); set {
		return dir
	}
	dir, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	return filepath.Join(dir, "lockstep", "images")
}
