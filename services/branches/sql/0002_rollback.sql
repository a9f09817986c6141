-- Changes no table. Like every migration, it reloads the procedures: this one is for drop_abandoned.
SELECT 1;
