// Coordinator manages the jobs of a cluster and assigns them to workers.
// `coordinator --help` lists its flags; internal/node/daemon turns them into a
// coordinator.Config.
package main

import (
	"os"

	"github.com/lockstep-ml/lockstep/internal/node/daemon"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

func main() { os.Exit(daemon.Main(daemon.Coordinator(nn.Kinds{}))) }
