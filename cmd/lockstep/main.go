// Lockstep is the program for users: it starts clusters, submits jobs to them,
// watches them, and uses the models that come out. `lockstep help` explains the
// words and commands; README.md shows them at work.
package main

import (
	"os"

	_ "golang.org/x/crypto/x509roots/fallback" // public root certificates for systems without any, such as the image

	"github.com/lockstep-ml/lockstep/internal/app/cli"
)

func main() { os.Exit(cli.Program{}.Main()) }
