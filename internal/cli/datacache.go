package cli

import (
	"os"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/userio/config"
)

// dataCache returns the directory in which commands and their local clusters share prepared
// datasets, or "" if there is none.
func dataCache() string {
	if dir, set := os.LookupEnv(config.Env("data-cache")); set {
		return dir
	}
	dir, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	return filepath.Join(dir, "lockstep", "images")
}
