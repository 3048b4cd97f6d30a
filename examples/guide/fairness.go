package guide

import "jetmesh/mesh"

var TenantDefaults = mesh.Defaults{Tenant: "tenant"}
