// Package scenario runs the product's workflows on the simulator, package sim.
// Test files that import it end in _sim_test.go.
//
// A test has four parts:
//
//  1. Pick an inventory (inventories.go) and a base directory (basedirs.go).
//  2. Build a starting state (states.go), and perhaps damage it (damage.go, dial.go).
//  3. Run a command (commands.go) or plan it (plans.go), under fakeclock.Run.
//  4. Check the result (checks.go). A check describes what is wrong, and is empty on success.
//
// To show that a command survives interruption, describe it as a [Workflow] and call
// [Workflow.Everywhere] (cuts.go; examples in workflows.go). Each rerun must reach the same
// world as an undisturbed run (normalize.go). The flags in sampling.go set how much is tried.
//
// Simulated hosts reject unknown scripts. Register a new one in world.go.
package scenario
