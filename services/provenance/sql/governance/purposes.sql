SELECT p.name AS purpose, count(o.subject) AS opt_outs
FROM governance.purpose p LEFT JOIN governance.opt_out o ON o.purpose = p.name GROUP BY 1 ORDER BY 1
