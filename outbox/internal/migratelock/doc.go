// Package migratelock takes the advisory locks of migrations, and names their holder while it waits.
package migratelock
