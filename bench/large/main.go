//go:build linux

// Command large benchmarks full-size networks, whose job files are in jobs/. Run it in the root of the repository:
//
//	go run ./bench/large train [NETWORK…]     whole jobs against PyTorch: time, throughput and memory
//	go run ./bench/large time [NETWORK…]      lockstep alone, to compare builds
//	go run ./bench/large workers [NETWORK…]   steps on several workers, against DistributedDataParallel
//	go run ./bench/large server [PART…]       everything that matters on a server, without a network
//	go run ./bench/large cores [NETWORK…]     the simulated speed-up of a step on 8 and 64 cores
//	go run ./bench/large cpu                  the name of the result files for this CPU
//	go run ./bench/large chart                the chart of the README, from the recorded results
//	go run ./bench/large layers [NETWORK…]    the time of a step by layer type, with its roofline bound
//	go run ./bench/large profile NETWORK…     the time and a CPU profile of some steps
//	go run ./bench/large int8-memory SIZE…    the peak memory and disk use of LoRA on 1.5b or 7b parameters in int8
//	go run ./bench/large int8-accuracy        the test loss of LoRA in int8 against float32
//	go run ./bench/large published [MODEL…]   losses and gradients of published models in mixed precision against float32
//	go run ./bench/large outliers [MODEL:MODE…]  the error of their gradients, without and with outlier channels
//	go run ./bench/large divided [NETWORK…]   the gain of mixed precision on one worker, and on one of several
//
// A NETWORK may also be the name of a group in networks.go. Each command lists its flags with -h. peer.py runs the same
// jobs in PyTorch, and README.md describes the method.
package main

import (
	"fmt"
	"os"
	"slices"

	"github.com/lockstep-ml/lockstep/bench/table"
)

func main() {
	command := ""
	if len(os.Args) > 1 {
		command = os.Args[1]
		os.Args = slices.Delete(os.Args, 1, 2)
	}
	switch command {
	case "train":
		table.Main("Whole jobs against PyTorch", compareTraining)
	case "time":
		table.Main("Training speed of builds", compareBuilds)
	case "workers":
		table.Main("Several workers against DistributedDataParallel", compareWorkers)
	case "server":
		table.Main("Steps on a server", measureServer)
	case "cores":
		table.Main("One worker on many cores, simulated", simulateCores)
	case "cpu":
		fmt.Println(cpuName(table.CPUInfo("model name"), table.CPUInfo("flags")))
	case "chart":
		if err := writeChart(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	case "layers":
		table.Main("Time by kind of layer", timeLayers)
	case "profile":
		table.Main("Profile", profile)
	case "int8-memory":
		table.Main("Memory and disk use of LoRA on large models", measureMemory)
	case "int8-accuracy":
		table.Main("Accuracy of int8", compareAccuracy)
	case "published":
		table.Main("Published models in mixed precision", comparePublished)
	case "outliers":
		table.Main("Outlier channels", compareOutliers)
	case "divided":
		table.Main("Mixed precision on a part of the batch", compareDivided)
	default:
		fmt.Fprintln(os.Stderr, "usage: go run ./bench/large train|time|workers|server|cores|cpu|chart|layers|profile|int8-memory|int8-accuracy|published|outliers|divided [FLAGS] [NETWORK…]")
		os.Exit(2)
	}
}
