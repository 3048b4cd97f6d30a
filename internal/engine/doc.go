// Package engine names the layers of one mesh. The packages in its folder implement them, and none imports package mesh.
package engine
