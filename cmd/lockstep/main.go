// Lockstep is the command-line tool for users. It starts clusters, submits and watches jobs, and runs the trained
// models. `lockstep help` explains the terms and commands, and README.md has examples.
package main

import (
	"os"

	_ "golang.org/x/crypto/x509roots/fallback" // public root certificates for systems without any, such as the image

	"github.com/lockstep-ml/lockstep/internal/cli"
)

func main() { os.Exit(cli.Program{}.Main()) }
