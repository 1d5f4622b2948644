adminPassword: Zq7-Addon.valuesFile-
