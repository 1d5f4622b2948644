package renew

// These names are for the simulator tests, which cannot be in this package.

const StagedKubelet = stagedKubelet
