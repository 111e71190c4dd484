// Coordinator manages the jobs of a cluster and assigns them to workers.
// `coordinator --help` lists its flags; internal/app/daemon turns them into a
// coordinator.Config.
package main

import (
	"os"

	"github.com/lockstep-ml/lockstep/internal/app/daemon"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

func main() { os.Exit(daemon.Main(daemon.Coordinator(nn.Kinds{}))) }
