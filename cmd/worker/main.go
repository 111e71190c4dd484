// Worker trains the jobs that the coordinators assign to it. `worker --help`
// lists its flags; internal/node/daemon turns them into a worker.Config.
package main

import (
	"os"

	"github.com/lockstep-ml/lockstep/internal/node/daemon"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

func main() { os.Exit(daemon.Main(daemon.Worker(nn.Kinds{}))) }
