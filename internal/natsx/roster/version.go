package roster

// StoreVersion is the version of what this release stores in NATS. It rises with a release that must not run beside the
// one before it. Applying the topology then refuses to upgrade the store while such processes run.
const StoreVersion = 1
